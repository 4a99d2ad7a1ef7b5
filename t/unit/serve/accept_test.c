/*
 * accept_test.c - which format of /metrics an Accept header selects.
 */
#include "serve/metrics/accept.h"
#include "test.h"

#define OPEN "application/openmetrics-text"

static enum metrics_format choose(const char *value)
{
	struct accept accept = {0};

	accept_add(&accept, slice_str(value));
	return accept_choose(&accept);
}

#define CHECK_OPEN(value) CHECK_INT(choose(value), METRICS_OPEN)
#define CHECK_TEXT(value) CHECK_INT(choose(value), METRICS_PROMETHEUS)

static void without_a_preference_it_is_openmetrics(void)
{
	CHECK_OPEN("");
	CHECK_OPEN("*/*");
	CHECK_OPEN("application/json");
	CHECK_OPEN("text/plain;version=0.0.4, " OPEN);
	CHECK_OPEN("text/plain;version=9");
}

static void the_headers_of_scrapers_are_understood(void)
{
	CHECK_OPEN(OPEN ";version=1.0.0," OPEN ";version=0.0.1;q=0.75,text/"
			"plain;version=0.0.4;q=0.5,*/*;q=0.1");
	CHECK_OPEN(OPEN
		   "; version=0.0.1,text/plain;version=0.0.4;q=0.5,*/*;q=0.1");
	CHECK_TEXT("text/plain;version=0.0.4;q=1,*/*;q=0.1");
	CHECK_TEXT("text/plain;version=1.0.0;escaping=allow-utf-8;q=0.2,*/"
		   "*;q=0.1");
	CHECK_TEXT(
		"application/"
		"vnd.google.protobuf;proto=io.prometheus.client.MetricFamily;"
		"encoding=delimited;q=0.7,text/plain;version=0.0.4;q=0.3");
}

static void quality_decides_and_then_specificity(void)
{
	CHECK_TEXT(OPEN ";q=0.499, TEXT/Plain ; Q=0.5");
	CHECK_OPEN("text/plain;q=0.9, */*");
	CHECK_TEXT("text/plain, */*");
	CHECK_TEXT("text/*, */*;q=.2");
	CHECK_TEXT(OPEN ";q=0.1, */*");
	CHECK_TEXT(OPEN ";version=2.0.0, text/plain;q=0.001");
}

static void quality_zero_excludes_a_format(void)
{
	CHECK_OPEN("text/plain;q=0");
	CHECK_OPEN("text/plain, text/plain;version=\"0.0.4\";q=0");
	CHECK_TEXT(OPEN ";q=0");
	CHECK_TEXT("*/*, " OPEN ";q=0.000");
}

static void malformed_ranges_are_ignored(void)
{
	CHECK_OPEN("text/plain;q=2");
	CHECK_OPEN("text/plain;q=1.5");
	CHECK_OPEN("text/plain;q=-1");
	CHECK_OPEN("text/plain;q=");
	CHECK_OPEN("a/b;c=\"\\\", text/plain,\"");
	CHECK_OPEN("a/b;c=\"\\");
	CHECK_TEXT(",;=, " OPEN ";q=x,,text/plain;;");
}

TEST_MAIN(T(without_a_preference_it_is_openmetrics),
	  T(the_headers_of_scrapers_are_understood),
	  T(quality_decides_and_then_specificity),
	  T(quality_zero_excludes_a_format), T(malformed_ranges_are_ignored))
