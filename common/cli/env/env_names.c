/*
 * env_names.c - see env_names.h.
 *
 * The protected names come from the manuals of bash, dash, zsh, ld.so and the
 * programs named. Patterns are narrow where a wide one would match ordinary
 * settings, such as DB_PATH or NODE_ENV.
 */
#include "cli/env/env_names.h"

#include <fnmatch.h>
#include <stdcountof.h>

/* clang-format off */
static const char *const protected_names[] = {
	/* Shells. Several are evaluated as arithmetic, which can run commands;
	 * others are read-only or do not keep their value. */
	"ARGC", "ARGV0", "BASH", "BASHOPTS", "BASHPID", "BASH_*", "BAUD",
	"CDPATH", "CHILD_MAX", "COLUMNS", "COMP_*", "DIRSTACK", "DIRSTACKSIZE",
	"EGID", "ENV", "EPOCHREALTIME", "EPOCHSECONDS", "ERRNO", "EUID",
	"EXECIGNORE", "FCEDIT", "FIGNORE", "FPATH", "FUNCNAME", "FUNCNEST",
	"GID", "GLOBIGNORE", "GLOBSORT", "GROUPS", "HISTCHARS", "HISTCMD",
	"HISTFILE", "HISTFILESIZE", "HISTSIZE", "HOME", "IFS", "INPUTRC",
	"KEYBOARD_HACK", "KEYTIMEOUT", "KSH_*", "LINENO", "LINES", "LISTMAX",
	"MAIL", "MAILCHECK", "MAILPATH", "MODULE_PATH", "NULLCMD", "OLDPWD",
	"OPTARG", "OPTIND", "PATH", "PIPESTATUS", "POSIXLY_CORRECT", "PPID",
	"PROMPT", "PROMPT[2-4]", "PROMPT_COMMAND", "PS[0-4]", "PWD", "RANDOM",
	"READNULLCMD", "RPROMPT*", "RPS[12]", "SAVEHIST", "SECONDS", "SHELL",
	"SHELLOPTS", "SHLVL", "SPROMPT", "SRANDOM", "TMOUT", "TMPPREFIX",
	"TRY_BLOCK_*", "TTYIDLE", "UID", "WATCH", "ZDOTDIR", "ZLE_*", "ZSH_*", "_",
	/* The dynamic linker and the C library. */
	"DYLD_*", "GCONV_PATH", "GETCONF_DIR", "GLIBC_*", "HOSTALIASES", "LANG",
	"LANGUAGE", "LC_*", "LD_*", "LOCALDOMAIN", "LOCPATH", "MALLOC_*",
	"NIS_PATH", "NLSPATH", "RESOLV_*", "RES_OPTIONS", "TERMCAP",
	"TERMINFO*", "TERMPATH", "TMPDIR", "TZDIR", "XDG_*",
	/* Interpreters. */
	"*JAVA_OPTIONS", "AWKLIBPATH", "AWKPATH", "BUNDLE_*", "CLASSPATH",
	"CORECLR_*", "DOTNET_*", "ERL_*", "GEM_*", "JAVA_HOME", "JAVA_OPTS",
	"JAVA_TOOL_OPTIONS", "LUA_*", "NODE_EXTRA_CA_CERTS", "NODE_OPTIONS",
	"NODE_PATH", "NODE_REPL_*", "NODE_TLS_*", "NPM_CONFIG_*", "PERL*",
	"PHPRC", "PHP_INI_SCAN_DIR", "PIP_*", "PYTHON*", "RUBY*", "R_ENVIRON*",
	"R_LIBS*", "R_PROFILE*", "TCLLIBPATH", "TCL_LIBRARY",
	/* Programs, options and plug-ins that common tools run or load. */
	"*ASKPASS", "BROWSER", "CC", "COMPILER_PATH", "CXX", "EDITOR", "EXINIT",
	"GCC_EXEC_PREFIX", "GIO_*", "GIT_*", "GNUMAKEFLAGS", "GNUPGHOME",
	"GOFLAGS", "GTK_*", "LESS", "LESSCLOSE", "LESSKEY*", "LESSOPEN",
	"MAKEFILES", "MAKEFLAGS", "MANOPT", "MANPAGER", "PAGER",
	"QT_PLUGIN_PATH", "RSYNC_CONNECT_PROG", "RSYNC_RSH", "RUSTC*",
	"SSH_AUTH_SOCK", "SUDO_*", "SYSTEMD_*", "TAR_OPTIONS", "VIMINIT",
	"VISUAL",
	/* Proxies, and whom TLS and Kerberos trust. */
	"ALL_PROXY", "CURL_*", "FTP_PROXY", "GNUTLS_*", "HTTPS_PROXY",
	"HTTP_PROXY", "KRB5*", "NO_PROXY", "OPENSSL_*", "REQUESTS_CA_BUNDLE",
	"SSLKEYLOGFILE", "SSL_CERT_DIR", "SSL_CERT_FILE", "WGETRC",
	/* The kv programs. */
	"KV_*",
};
/* clang-format on */

static bool is_digit(char c)
{
	return c >= '0' && c <= '9';
}

static char name_byte(char c)
{
	if (c >= 'a' && c <= 'z')
		return (char)(c - 'a' + 'A');
	if ((c >= 'A' && c <= 'Z') || is_digit(c))
		return c;
	return '_';
}

const char *env_name_append(struct buf *out, struct slice key, bool keeps_case)
{
	if (key.len == 0)
		return "nothing follows the prefix";
	if (is_digit(key.data[0]))
		return "a name cannot begin with a digit";
	for (size_t i = 0; i < key.len; i++) {
		if (key.data[i] == '\0')
			return "it contains a NUL byte";
		if ((unsigned char)key.data[i] >= 0x80)
			return "a name must be ASCII";
	}
	for (size_t i = 0; i < key.len; i++)
		buf_append_char(out, keeps_case && key.data[i] >= 'a' &&
						     key.data[i] <= 'z'
					     ? key.data[i]
					     : name_byte(key.data[i]));
	return NULL;
}

bool env_pattern_is_valid(const char *name)
{
	for (const char *c = name; *c != '\0'; c++)
		if (name_byte(*c) != *c && *c != '*' && *c != '?')
			return false;
	return name[0] != '\0' && !is_digit(name[0]);
}

bool env_name_is_protected(const char *name)
{
	const size_t count = countof(protected_names);

	for (size_t i = 0; i < count; i++)
		if (fnmatch(protected_names[i], name, 0) == 0)
			return true;
	return false;
}
