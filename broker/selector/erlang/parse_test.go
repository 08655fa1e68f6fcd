package erlang

import (
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/selector"
)

var headers = selector.Headers{"n": int32(7), "s": "50%", "quote": "\"\\\n", "yes": true}

// results maps selectors to their expected results. The compatibility scenarios check more cases against RabbitMQ.
var results = map[string]string{
	`'true'.`:                                 "true",
	" { 'not' ,\n\tfalse } ":                  "true",
	`{'ident',<<"yes">>}.`:                    "true",
	`{ident,<<"missing">>}.`:                  "null",
	`{'is_null',{'ident',<<"missing">>}}.`:    "true",
	`{'not_null',{'ident',<<"missing">>}}.`:   "false",
	`{'and',{'ident',<<"missing">>},false}.`:  "false",
	`{'or',{'ident',<<"missing">>},false}.`:   "null",
	`{'=',{'ident',<<"n">>},7.0}.`:            "true",
	`{'<>',{'ident',<<"n">>},<<"7">>}.`:       "true",
	`{'<',-1.5E-3,+0}.`:                       "true",
	`{'<=',2,1}.`:                             "false",
	`{'>=',<<>>,<<"">>}.`:                     "true",
	`{'>',{'/',7,2},3}.`:                      "true",
	`{'=',{'-',{'+',3}},{'-',1,{'*',2,2}}}.`:  "true",
	`{'>',{'/',-1,0},1.0E300}.`:               "true",
	`{'between',7,{'+',3,4},7}.`:              "true",
	`{'not_between',7,{range,8,9}}.`:          "true",
	`{'between',7,8,{'ident',<<"missing">>}}`: "null",
	`{'in',<<"b">>,[<<"a">>,<<"b">>]}.`:       "true",
	`{'in',7,[7.0]}.`:                         "false",
	`{'not_in',7,[]}.`:                        "true",
	`{'not_in',{'ident',<<"missing">>},[]}.`:  "null",

	`{'=',{'ident',<<"quote">>},<<"\"\\\n">>}.`:             "true",
	`{'like',{'ident',<<"s">>},<<"_0!%">>,<<"!">>}.`:        "true",
	`{'not_like',{'ident',<<"s">>},<<"5%">>,'no_escape'}.`:  "false",
	`{'not_like',{'ident',<<"missing">>},<<"">>,no_escape}`: "null",
	`{'like',{'ident',<<"s">>},regex,<<"\\d+%">>}.`:         "true",
	`{'like',{'ident',<<"s">>},regex,"5|50%"}.`:             "false",
}

func TestResults(t *testing.T) {
	for text, want := range results {
		e, err := Parse(text)
		if err != nil {
			t.Errorf("%s: %v", text, err)
			continue
		}
		got := "null"
		if selector.Matches(e, headers) {
			got = "true"
		} else if selector.Matches(selector.Not{Operand: e}, headers) {
			got = "false"
		}
		if got != want {
			t.Errorf("%s is %s, want %s", text, got, want)
		}
	}
}

func nested(depth int) string {
	return strings.Repeat("{'or',false,", depth) + "true" + strings.Repeat("}", depth)
}

func like(bytes int) string {
	return `{like,<<>>,<<"` + strings.Repeat("%", bytes) + `">>,no_escape}`
}

func TestErrors(t *testing.T) {
	for text, want := range map[string]string{
		``:                                  "expected a tuple, a number, a binary, true or false at byte 0",
		`price > 10`:                        "expected a tuple",
		`"text".`:                           "expected a tuple",
		`true. true.`:                       "unexpected text after the expression at byte 6",
		`{}`:                                "expected an atom",
		`{'xor',true,true}`:                 "unknown operator 'xor'",
		`{'not',true,true}`:                 "expected }",
		`{'*',2}`:                           "expected ,",
		`{'in',1,[1,]}`:                     "expected a tuple",
		`{'between',1,{range,1}}`:           "expected ,",
		`{'ident',a}`:                       "expected <<",
		`<<"a\`:                             `missing closing "`,
		`<<"\x41">>`:                        "unsupported escape sequence",
		`9223372036854775808`:               "does not fit 64 bits",
		`1.0e999`:                           "does not fit 64 bits",
		`{like,<<>>,<<"a">>,<<"ab">>}`:      "must be one ASCII character",
		`{like,<<>>,<<"a">>,<<>>}`:          "use no_escape",
		`{like,<<>>,<<"a">>,none}`:          "expected a binary or no_escape",
		`{like,<<>>,regex,<<"a)(b">>}`:      "invalid regular expression",
		`{like,<<>>,regex,"(abcde){1000}"}`: "too large",

		nested(MaxDepth + 1):                                 "nested more than 256 deep",
		strings.Repeat("{not,", MaxBytes/5):                  "nested more than 256 deep",
		"true" + strings.Repeat(" ", MaxBytes):               "the limit is 65536",
		"{or," + like(MaxPatternBytes) + "," + like(1) + "}": "more than 4096 bytes in total",
	} {
		if _, err := Parse(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.60s: error %v, want %q", text, err, want)
		}
	}
}

func TestTheLimitsAreInclusive(t *testing.T) {
	for _, text := range []string{nested(MaxDepth), like(MaxPatternBytes), "true" + strings.Repeat(" ", MaxBytes-4)} {
		if e, err := Parse(text); err != nil || !selector.Matches(e, nil) {
			t.Errorf("%.60s: error %v, or no match", text, err)
		}
	}
}

// FuzzParse checks that every accepted selector can be evaluated, and is never both true and false.
func FuzzParse(f *testing.F) {
	for text := range results {
		f.Add(text, "50%", int64(7))
	}
	f.Fuzz(func(t *testing.T, text, s string, n int64) {
		e, err := Parse(text)
		h := selector.Headers{"s": s, "n": n}
		if err == nil && selector.Matches(e, h) && selector.Matches(selector.Not{Operand: e}, h) {
			t.Fatalf("%s is both true and false for %v", text, h)
		}
	})
}
