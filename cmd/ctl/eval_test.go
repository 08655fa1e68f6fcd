package ctl

import (
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/cmd/control"
)

func puppetCheck(password string) string {
	return `rabbit_access_control:check_user_pass_login(list_to_binary("u"), list_to_binary("` + password + `")).`
}

func TestPasswordCheckIsReadCompletelyOrNotAtAll(t *testing.T) {
	const function = "rabbit_access_control:check_user_pass_login"
	for text, want := range map[string][]string{
		puppetCheck(``):        {``},
		puppetCheck(`é \"a\"`): {`é "a"`},
		puppetCheck(`a\\b`):    {`a\b`, `a\\b`},
		puppetCheck(`a\`):      {`a\`},
		puppetCheck(`a\\"b`):   {`a\"b`},
		puppetCheck(`\xyz`):    {`\xyz`},
		function + ` ( <<"u">> ,` + "\n" + `<<"\s\101\x42\x{43}\^a\q\303\251"/utf8>>) .`: {" ABC\x01qé"},

		puppetCheck(`a"b`):                       nil,
		puppetCheck(`a" ++ "b`):                  nil,
		puppetCheck(`a")), f(g("b`):              nil,
		puppetCheck("\xff"):                      nil,
		puppetCheck(`a`) + " halt().":            nil,
		"not " + puppetCheck(`a`):                nil,
		function + `(<<"u">>, <<"\x{100}">>).`:   nil,
		function + `(<<"u">>, <<"p">>, <<"">>).`: nil,
	} {
		var got []string
		for _, login := range parsePasswordCheck(text) {
			got = append(got, login.Password)
			if login.Username != "u" {
				t.Errorf("%s: user %q", text, login.Username)
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}

func FuzzPasswordCheck(f *testing.F) {
	f.Add(`a\"b")).\`)
	f.Fuzz(func(t *testing.T, password string) {
		password = strings.ToValidUTF8(password, "")
		got := parsePasswordCheck(puppetCheck(strings.ReplaceAll(password, `"`, `\"`)))
		if !slices.Contains(got, control.Credentials{Username: "u", Password: password}) {
			t.Errorf("%q is read as %q", password, got)
		}
	})
}
