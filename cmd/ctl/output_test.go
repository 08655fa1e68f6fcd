package ctl

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"
)

const hostileName = "a\x1b[2J\a\b\x7f\u009b\r\u202e\u2066\u200f\u061cz"

func TestControlCharactersDoNotReachTheTerminal(t *testing.T) {
	name, err := json.Marshal(hostileName)
	must(t, err)
	dir := (&fake{answers: map[string]string{
		"GET /api/users":      `[{"name":` + string(name) + `,"tags":[` + string(name) + `,{` + string(name) + `:1}]}]`,
		"DELETE /api/users/u": `400 {"reason":` + string(name) + `}`,
	}}).serve(t)
	for _, args := range [][]string{
		{"list_users"}, {"list_users", "--formatter=pretty_table"}, {"list_users", "--formatter=erlang"}, {"list_users", "--formatter=json"},
		{"delete_user", "u"}, {"delete_user", hostileName + "\x9b"}, {hostileName}, {"list_users", hostileName},
	} {
		got := run(t, dir, args...)
		text := got.out + got.err
		if !strings.Contains(text, "[2J") || !utf8.ValidString(text) || strings.ContainsFunc(text, func(r rune) bool { return unicode.In(r, unicode.Cc, unicode.Bidi_Control) && r != '\n' && r != '\t' }) {
			t.Errorf("%q writes %q", args, text)
		}
	}
	var users []struct{ User string }
	if err := json.Unmarshal([]byte(run(t, dir, "list_users", "--formatter=json").out), &users); err != nil || len(users) != 1 || users[0].User != hostileName {
		t.Errorf("JSON has %q, %v", users, err)
	}
	if got := run(t, dir, "list_users", "--formatter=csv").out; !strings.Contains(got, "a\x1b[2J") {
		t.Errorf("CSV that is not written to a terminal has %q", got)
	}
}

func TestCSVCellsAreNotFormulas(t *testing.T) {
	for value, want := range map[any]string{
		"=1+1": `"'=1+1"`, "+a": `"'+a"`, "-a": `"'-a"`, "@a": `"'@a"`, " =1": `"' =1"`, "-1+1": `"'-1+1"`, `="a"`: `"'=""a"""`, "\t=1": `"\t=1"`,
		-1.0: `"-1"`, -1: `"-1"`, "-1": `"-1"`, "-0.5": `"-0.5"`, "a=b": `"a=b"`, "": `""`, nil: `""`,
	} {
		if got := csvRows([]string{"c"}, []row{{"c": value}}); got != "\"c\"\n"+want+"\n" {
			t.Errorf("%q: %q, want %s", value, got, want)
		}
	}
}

func TestArgumentsAreSentAsTheyWereTyped(t *testing.T) {
	for _, c := range []struct {
		args []string
		want string // prefix of the expected request; empty if the command is rejected
	}{
		{[]string{"delete_user", "--", "--help"}, "DELETE /api/users/--help"},
		{[]string{"delete_user", "--", "--version"}, "DELETE /api/users/--version"},
		{[]string{"purge_queue", "-p", "--", "--", "-q"}, "DELETE /api/queues/--/-q/contents"},
		{[]string{"purge_queue", "."}, "DELETE /api/queues/%2F/%2E/contents"},
		{[]string{"purge_queue", "-p", "..", "..."}, "DELETE /api/queues/%2E%2E/.../contents"},
		{[]string{"clear_policy", "p\xff"}, "DELETE /api/policies/%2F/p%FF"},
		{[]string{"publish", "k", "\xff"}, `POST /api/exchanges/%2F/amq.default/publish {"payload":"/w==","payload_encoding":"base64"`},
		{[]string{"publish", "\xff", "body"}, ""},
		{[]string{"add_user", "u", "\xff"}, ""},
		{[]string{"declare_binding", "--routing-key", "\xff", "x", "q"}, ""},
	} {
		f := &fake{}
		got := run(t, f.serve(t), c.args...)
		if (c.want == "" && (len(f.asked) > 0 || !strings.Contains(got.err, "UTF-8"))) ||
			(c.want != "" && !slices.ContainsFunc(f.asked, func(line string) bool { return strings.HasPrefix(line, c.want) })) {
			t.Errorf("%q sends %q and says %q", c.args, f.asked, got.err)
		}
	}
}
