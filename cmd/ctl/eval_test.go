package ctl

import (
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/internal/erlang"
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

// alarmedNode has started, and has one listener and one alarm.
func alarmedNode(fact nodeFact) (any, error) {
	return map[nodeFact]any{
		factName: erlang.Atom("n1"), factBooted: erlang.Atom("true"),
		factAlarms: erlang.List{erlang.Atom("disk")}, factListeners: erlang.List{erlang.Atom("amqp")},
	}[fact], nil
}

var healthCheckResults = map[string]string{
	"true=rabbit:is_booted(),ok": "ok",
	"% check\n{ true , 'Up' } =\n\t{ rabbit : is_running( node( ) ), 'Up' } .\n": "{true,'Up'}",
	"{_, [_|_]} = {node(), rabbit:alarms()}, \"fine\".":                          `"fine"`,
	"rabbit_networking:active_listeners() =/= [].":                               "true",
	"[] =:= rabbit:alarms().":                                                    "false",
	"[] == rabbit:alarms(), ok.":                                                 "ok", // as in Erlang, only a match fails
	"[] = rabbit:alarms(), ok.":                                                  "{badmatch,[disk]}",
	"{true, a} = {rabbit:is_booted(), b}.":                                       "{badmatch,{true,b}}",

	"ok.":                               "refused",
	"rabbit:alarms(), halt().":          "refused",
	"rabbit:alarms(). halt().":          "refused",
	"rabbit:is_booted(other@host).":     "refused",
	"X = rabbit:alarms().":              "refused",
	"_ == rabbit:alarms().":             "refused",
	"rabbit:alarms() = _.":              "refused",
	"[] = rabbit:alarms() ++ [a].":      "refused",
	"rabbit:is_booted() andalso false.": "refused",
}

func TestHealthCheckExpressions(t *testing.T) {
	for text, want := range healthCheckResults {
		got := "refused"
		if check := parseHealthCheck(text); check != nil {
			result, err := check.run(alarmedNode)
			if got = formatTerm(result); err != nil {
				got = err.Error()
			}
		}
		if got != want {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}

func FuzzHealthCheck(f *testing.F) {
	for text := range healthCheckResults {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if check := parseHealthCheck(text); check != nil {
			if result, err := check.run(alarmedNode); (result == nil) == (err == nil) {
				t.Errorf("%q: got %v and %v, want exactly one", text, result, err)
			}
		}
	})
}
