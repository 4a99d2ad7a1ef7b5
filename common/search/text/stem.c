/*
 * stem.c - see stem.h.
 */
#include "search/text/stem.h"

#include "base/buf.h"
#include "base/err.h"

#include <libstemmer.h>
#include <link.h>
#include <xxhash.h>

/* What libstemmer gives out. */
static struct sb_stemmer *of(struct stemmer *s)
{
	return (struct sb_stemmer *)s;
}

static int refuse(const char *language)
{
	struct buf names = {0};
	int r;

	for (const char **name = sb_stemmer_list(); *name != NULL; name++)
		buf_printf(&names, " %s", *name);
	buf_append_char(&names, '\0');
	r = err_set(KV_EUSAGE, "unknown stemming language '%s'; available:%s",
		    language, buf_failed(&names) ? "" : names.data);
	buf_release(&names);
	return r;
}

int stemmer_new(struct stemmer **out, const char *language)
{
	*out = NULL;
	if (language == NULL)
		return 0;
	*out = (struct stemmer *)sb_stemmer_new(language, NULL);
	return *out != NULL ? 0 : refuse(language);
}

void stemmer_free(struct stemmer *s)
{
	sb_stemmer_delete(of(s));
}

struct slice stemmer_stem(struct stemmer *s, struct slice word)
{
	const sb_symbol *stem = sb_stemmer_stem(
		of(s), (const sb_symbol *)word.data, (int)word.len);

	/* Without memory the word stays what it is. */
	return stem != NULL ? slice_of(stem, (size_t)sb_stemmer_length(of(s)))
			    : word;
}

/*
 * libstemmer does not report its version. Its build ID changes with every
 * release; the stems of these words cover a library that has none, or that is
 * linked statically or interposed.
 */
static const char probes[] =
	"university organization emergency evening added geologist generously "
	"skies dying news pasted lateral communities relational hopefulness "
	"lichamelijke mogelijkheden gelopen huisjes "
	"h\u00e4user ergebnisse lehrerinnen haeuser systeme "
	"continuellement s\u00e9curit\u00e9s bijoux fran\u00e7aises "
	"informacion r\u00e1pidamente abbandonare divano informa\u00e7\u00f5es "
	"\u0219tiin\u021bele flickornas frihet kj\u00e6rlighetens taloissamme "
	"kitaplar\u0131m\u0131zdan h\u00e1zakban makanannya "
	"\u043a\u043d\u0438\u0433\u0430\u043c\u0438 "
	"\u03b1\u03bd\u03b8\u03c1\u03ce\u03c0\u03c9\u03bd "
	"\u0627\u0644\u0643\u062a\u0627\u0628\u0627\u062a "
	"\u0932\u0921\u0915\u093f\u092f\u094b\u0902 ";

static void hash_build_id(const char *notes, size_t len, uint64_t *hash)
{
	while (len >= sizeof(ElfW(Nhdr))) {
		ElfW(Nhdr) note;
		size_t size;

		memcpy(&note, notes, sizeof(note));
		size = sizeof(note) + ((size_t)note.n_namesz + 3) / 4 * 4 +
		       ((size_t)note.n_descsz + 3) / 4 * 4;
		if (size > len)
			return;
		if (note.n_type == NT_GNU_BUILD_ID)
			*hash = XXH3_64bits_withSeed(notes, size, *hash);
		notes += size;
		len -= size;
	}
}

static int hash_library(struct dl_phdr_info *info, size_t size, void *hash)
{
	(void)size;
	if (strstr(info->dlpi_name, "/libstemmer.so") == NULL)
		return 0;
	for (unsigned i = 0; i < info->dlpi_phnum; i++) {
		const ElfW(Phdr) *segment = &info->dlpi_phdr[i];
		uintptr_t at = info->dlpi_addr + segment->p_vaddr;

		if (segment->p_type == PT_NOTE)
			/* NOLINTNEXTLINE(performance-no-int-to-ptr) */
			hash_build_id((const char *)at, segment->p_memsz, hash);
	}
	return 0;
}

int stemmer_fingerprint(const char *language, uint64_t *out)
{
	struct stemmer *s;
	int r = stemmer_new(&s, language);

	if (r != 0)
		return r;
	*out = 0;
	for (const char *at = probes; *at != '\0';) {
		size_t len = strcspn(at, " ");
		struct slice stem = stemmer_stem(s, slice_of(at, len));

		*out = XXH3_64bits_withSeed(stem.data, stem.len, *out);
		at += len + 1;
	}
	stemmer_free(s);
	dl_iterate_phdr(hash_library, out);
	return 0;
}
