/*
 * peer.c - frames, hellos and the handshake; see peer.h.
 */
#include "peer/peer.h"

#include "base/bytes.h"
#include "base/err.h"

#include <stdio.h>

#define FLAG_ESTABLISHED 1u
#define FLAG_MASTERLESS 2u
/* The other bits: how far the highest protocol is above the lowest. */
#define SPAN_SHIFT 2u

bool peer_sniff(struct slice head)
{
	return head.data[0] == PEER_MAGIC[0];
}

enum peer_next peer_next(struct slice *input, size_t max, struct slice *frame)
{
	size_t len;

	if (input->len < PEER_FRAME_HEAD)
		return PEER_MORE;
	len = get_le32(input->data);
	if (len == 0 || len > max)
		return PEER_BAD;
	if (input->len - PEER_FRAME_HEAD < len)
		return PEER_MORE;
	*frame = slice_of(input->data + PEER_FRAME_HEAD, len);
	input->data += PEER_FRAME_HEAD + len;
	input->len -= PEER_FRAME_HEAD + len;
	return PEER_FRAME;
}

void peer_frame_write(struct buf *out, struct slice head, struct slice body)
{
	unsigned char length[PEER_FRAME_HEAD];

	put_le32(length, (uint32_t)(head.len + body.len));
	buf_append(out, length, sizeof(length));
	buf_append_slice(out, head);
	buf_append_slice(out, body);
}

void peer_refusal_write(struct buf *out, int code, const char *why)
{
	const struct frame frame = {
		.kind = FRAME_REFUSAL,
		.refusal = {(uint64_t)code},
	};
	char head[FRAME_HEAD_MAX];

	peer_frame_write(out, frame_head(&frame, head), slice_str(why));
}

static void put_u64(struct buf *out, uint64_t v)
{
	unsigned char bytes[8];

	put_le64(bytes, v);
	buf_append(out, bytes, sizeof(bytes));
}

static void put_text(struct buf *out, const char *text)
{
	size_t len = strlen(text);

	buf_append_char(out, (char)len); /* MEMBER_..._MAX are below 256 */
	buf_append(out, text, len);
}

void peer_hello_encode(const struct peer_hello *hello, struct buf *out)
{
	unsigned char lowest[2];

	put_le16(lowest, (uint16_t)(hello->protocol - hello->span));
	buf_append(out, lowest, sizeof(lowest));
	buf_append(out, hello->nonce, sizeof(hello->nonce));
	put_u64(out, hello->cluster_id);
	put_u64(out, hello->id);
	put_u64(out, hello->dir_id);
	put_u64(out, hello->term);
	buf_append_char(out,
			(char)((hello->established ? FLAG_ESTABLISHED : 0) |
			       (hello->masterless ? FLAG_MASTERLESS : 0) |
			       hello->span << SPAN_SHIFT));
	put_u64(out, hello->told.id);
	put_u64(out, hello->told.dir_id);
	put_u64(out, hello->told.term);
	put_u64(out, hello->told.index);
	put_text(out, hello->name);
	put_text(out, hello->address);
	put_text(out, hello->to);
	put_u64(out, hello->founding.id);
	put_u64(out, hello->founding.time_ms);
	put_u64(out, hello->created_ms);
	buf_append_char(out, (char)hello->is_voter);
}

/* Takes n bytes from the front; NULL if there are not so many. */
static const char *take(struct slice *bytes, size_t n)
{
	const char *p = bytes->data;

	if (bytes->len < n)
		return NULL;
	bytes->data += n;
	bytes->len -= n;
	return p;
}

static bool take_u64(struct slice *bytes, uint64_t *v)
{
	const char *p = take(bytes, 8);

	if (p != NULL)
		*v = get_le64(p);
	return p != NULL;
}

static bool take_promise(struct slice *bytes, struct promise *told)
{
	return take_u64(bytes, &told->id) && take_u64(bytes, &told->dir_id) &&
	       take_u64(bytes, &told->term) && take_u64(bytes, &told->index);
}

/* A text of at most `max` printable bytes. */
static bool take_text(struct slice *bytes, char *text, size_t max)
{
	const char *p = take(bytes, 1);
	size_t len;

	if (p == NULL)
		return false;
	len = (unsigned char)*p;
	p = take(bytes, len);
	if (p == NULL || len > max)
		return false;
	for (size_t i = 0; i < len; i++)
		if (p[i] <= ' ' || p[i] > '~')
			return false;
	memcpy(text, p, len);
	text[len] = '\0';
	return true;
}

static int check_protocols(unsigned lowest, unsigned highest)
{
	if (lowest <= PROTOCOL_HIGHEST && highest >= PROTOCOL_LOWEST)
		return 0;
	return err_set(KV_EDATA,
		       "the peer's release is too %s: it supports peer "
		       "protocol versions %u to %u, this node %u to %u; "
		       "stop all nodes and upgrade them together, or see "
		       "kv-upgrade(7)",
		       highest < PROTOCOL_LOWEST ? "old" : "new", lowest,
		       highest, PROTOCOL_LOWEST, PROTOCOL_HIGHEST);
}

/* Further bytes are of a later release. */
int peer_hello_decode(struct peer_hello *hello, struct slice bytes)
{
	const char *p = take(&bytes, 2);
	unsigned lowest = p != NULL ? get_le16(p) : 0;
	int r;

	*hello = (struct peer_hello){0};
	p = take(&bytes, PEER_NONCE_LEN);
	if (p == NULL)
		return err_set(KV_EDATA, "truncated peer handshake");
	memcpy(hello->nonce, p, PEER_NONCE_LEN);
	if (!take_u64(&bytes, &hello->cluster_id) ||
	    !take_u64(&bytes, &hello->id) ||
	    !take_u64(&bytes, &hello->dir_id) ||
	    !take_u64(&bytes, &hello->term) || (p = take(&bytes, 1)) == NULL)
		return err_set(KV_EDATA, "truncated peer handshake");
	hello->established = ((unsigned char)*p & FLAG_ESTABLISHED) != 0;
	hello->masterless = ((unsigned char)*p & FLAG_MASTERLESS) != 0;
	hello->span = (unsigned char)*p >> SPAN_SHIFT;
	hello->protocol = lowest + hello->span;
	r = check_protocols(lowest, hello->protocol);
	if (r != 0)
		return r;
	if (!take_promise(&bytes, &hello->told))
		return err_set(KV_EDATA, "truncated peer handshake");
	if (!take_text(&bytes, hello->name, MEMBER_NAME_MAX) ||
	    !take_text(&bytes, hello->address, MEMBER_ADDRESS_MAX) ||
	    !take_text(&bytes, hello->to, MEMBER_NAME_MAX))
		return err_set(KV_EDATA, "invalid peer handshake");
	if (!take_u64(&bytes, &hello->founding.id) ||
	    !take_u64(&bytes, &hello->founding.time_ms) ||
	    !take_u64(&bytes, &hello->created_ms) || bytes.len == 0)
		return err_set(KV_EDATA, "truncated peer handshake");
	hello->is_voter = bytes.data[0] != 0;
	return 0;
}

/* ---- the handshake ---- */

/*
 * The side that dials proves itself first: a stranger who connects to us gets
 * nothing that is made with the secret.
 */

static const char label_dials[] = "kv peer 1: the one who dials";
static const char label_listens[] = "kv peer 1: the one who listens";

static void send_hello(struct peer_shake *shake, const char *to,
		       struct buf *out)
{
	static const char kind = FRAME_HELLO;

	shake->ops->hello(shake->arg, to, &shake->own);
	if (shake->dials)
		snprintf(shake->own.to, sizeof(shake->own.to), "%s", to);
	peer_hello_encode(&shake->own, &shake->mine);
	peer_frame_write(out, slice_of(&kind, 1), buf_slice(&shake->mine));
}

void peer_shake_dial(struct peer_shake *shake, const struct peer_shake_ops *ops,
		     void *arg, const char *to, struct buf *out)
{
	*shake = (struct peer_shake){.ops = ops, .arg = arg, .dials = true};
	buf_append(out, PEER_MAGIC, PEER_MAGIC_LEN);
	send_hello(shake, to, out);
}

void peer_shake_listen(struct peer_shake *shake,
		       const struct peer_shake_ops *ops, void *arg)
{
	*shake = (struct peer_shake){.ops = ops, .arg = arg};
}

void peer_shake_release(struct peer_shake *shake)
{
	buf_release(&shake->mine);
	buf_release(&shake->theirs);
}

/* The proof of the side that dials, or of the other. */
static int prove(const struct peer_shake *shake, bool dials,
		 unsigned char mac[PEER_MAC_LEN])
{
	struct buf text = {0};
	const char *label = dials ? label_dials : label_listens;
	bool failed;

	buf_append_str(&text, label);
	buf_append_slice(&text, shake->dials ? buf_slice(&shake->mine)
					     : buf_slice(&shake->theirs));
	buf_append_slice(&text, shake->dials ? buf_slice(&shake->theirs)
					     : buf_slice(&shake->mine));
	failed = buf_failed(&text);
	if (!failed)
		shake->ops->mac(shake->arg, shake->alternate, buf_slice(&text),
				mac);
	buf_release(&text);
	return failed ? err_set(KV_ENOMEM, "out of memory") : 0;
}

static int send_proof(struct peer_shake *shake, struct buf *out)
{
	static const char kind = FRAME_PROOF;
	unsigned char mac[PEER_MAC_LEN];
	int r = prove(shake, shake->dials, mac);

	if (r == 0)
		peer_frame_write(out, slice_of(&kind, 1),
				 slice_of(mac, sizeof(mac)));
	return r;
}

/* The time that it takes must not tell how much of it is right. */
static bool same_mac(const unsigned char *a, const unsigned char *b)
{
	unsigned differ = 0;

	for (size_t i = 0; i < PEER_MAC_LEN; i++)
		differ |= (unsigned)(a[i] ^ b[i]);
	return differ == 0;
}

static int check_proof(struct peer_shake *shake, struct slice proof)
{
	unsigned char mac[PEER_MAC_LEN];
	int r = prove(shake, !shake->dials, mac);

	if (r == 0 && !shake->dials && proof.len == PEER_MAC_LEN &&
	    !same_mac(mac, (const unsigned char *)proof.data)) {
		shake->alternate = true;
		r = prove(shake, true, mac);
	}
	if (r != 0)
		return r;
	if (proof.len != PEER_MAC_LEN ||
	    !same_mac(mac, (const unsigned char *)proof.data))
		return err_set(KV_EPERM,
			       "authentication failed: the cluster secrets "
			       "differ; give all nodes the same --secret-file");
	return 0;
}

static int take_hello(struct peer_shake *shake, struct slice bytes,
		      struct buf *out)
{
	int r = peer_hello_decode(&shake->other, bytes);

	if (r != 0)
		return r;
	shake->has_hello = true;
	buf_append_slice(&shake->theirs, bytes);
	if (shake->dials)
		return send_proof(shake, out);
	send_hello(shake, shake->other.name, out);
	return 0;
}

static int take_refusal(struct slice why)
{
	char text[ERR_TEXT_MAX];
	size_t len = 0;

	for (size_t i = 0; i < why.len && len + 1 < sizeof(text); i++) {
		char c = why.data[i];

		text[len++] = c >= ' ' && c <= '~' ? c : '?';
	}
	text[len] = '\0';
	return err_set(KV_EPERM, "the peer rejected the connection: %s", text);
}

/* The last step: then both sides know whom they talk to. */
static int take_proof(struct peer_shake *shake, struct slice proof,
		      struct buf *out)
{
	int r = check_proof(shake, proof);

	if (r == 0 && !shake->dials && shake->other.to[0] != '\0' &&
	    strcmp(shake->other.to, shake->own.name) != 0)
		r = err_set(KV_EPERM,
			    "node '%s' expected node '%s' at this address but "
			    "reached '%s': its address for that node, or the "
			    "DNS record, is outdated or wrong",
			    shake->other.name, shake->other.to,
			    shake->own.name);
	if (r == 0)
		r = shake->ops->meet(shake->arg, &shake->other);
	if (r == 0 && !shake->dials)
		r = send_proof(shake, out);
	else if (r == KV_ECONDITION && !shake->dials)
		(void)send_proof(shake, out);
	return r;
}

/* One frame: 1: more; 0: done; KV_E... with err_text(). */
static int step(struct peer_shake *shake, struct slice bytes, struct buf *out)
{
	struct frame f = {0};
	int r;

	(void)frame_read(bytes, &f);
	if (f.kind == FRAME_HELLO && !shake->has_hello) {
		r = take_hello(shake, f.body, out);
		return r != 0 ? r : 1;
	}
	if (f.kind == FRAME_PROOF && shake->has_hello)
		return take_proof(shake, f.body, out);
	if (f.kind == FRAME_REFUSAL && shake->dials) {
		shake->removed = shake->has_hello &&
				 (int32_t)f.refusal.code == KV_ENOTFOUND;
		return take_refusal(f.body);
	}
	return err_set(KV_EDATA, "the peer does not use the kv peer protocol");
}

static enum peer_shake_state fail(struct peer_shake *shake, int code,
				  struct buf *out)
{
	if (!shake->dials)
		peer_refusal_write(out, code, err_text());
	return SHAKE_FAILED;
}

/* 1: there; 0: not all of it yet; or KV_E... */
static int take_magic(struct peer_shake *shake, struct slice *input)
{
	size_t n = input->len < PEER_MAGIC_LEN ? input->len : PEER_MAGIC_LEN;

	if (shake->dials || shake->has_magic)
		return 1;
	if (memcmp(input->data, PEER_MAGIC, n) != 0)
		return err_set(KV_EDATA,
			       "the peer does not use the kv peer protocol");
	if (n < PEER_MAGIC_LEN)
		return 0;
	input->data += n;
	input->len -= n;
	shake->has_magic = true;
	return 1;
}

enum peer_shake_state peer_shake_feed(struct peer_shake *shake,
				      struct slice *input, struct buf *out)
{
	struct slice frame;
	int r = input->len != 0 ? take_magic(shake, input) : 0;

	while (r == 1) {
		switch (peer_next(input, PEER_SHAKE_MAX, &frame)) {
		case PEER_MORE:
			return SHAKE_MORE;
		case PEER_BAD:
			r = err_set(
				KV_EDATA,
				"the peer does not use the kv peer protocol");
			break;
		case PEER_FRAME:
			r = step(shake, frame, out);
			if (r == 0)
				return SHAKE_DONE;
			break;
		}
	}
	return r == 0 ? SHAKE_MORE : fail(shake, r, out);
}
