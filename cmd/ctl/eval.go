package ctl

import (
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/cmd/control"
)

// evalCommand returns the eval command. It is no interpreter: it recognizes the complete expressions that provisioning tools send.
func evalCommand() *command {
	return &command{
		use: "eval <expression>", maxArgs: -1, section: partial, tools: inCtl, short: "Answers a few fixed expressions that provisioning tools and health checks send",
		long: "Warren has no Erlang runtime, so only these expressions work: `rabbit_nodes:reached_target_cluster_size().` " +
			"(RabbitMQ's Kubernetes operator), `node().` (Chef), and `application:get_env(rabbit, plugins_dir).` " +
			"and the password check with `rabbit_access_control:check_user_pass_login` (Puppet).\n\n" +
			"Health checks also work, such as the one that docker-library publishes. They can match and compare the results of " +
			"`rabbit:is_booted(node())`, `rabbit:is_running()`, `rabbit:alarms()` and `rabbit_networking:active_listeners()`. " +
			"A node in maintenance mode counts as stopped. A failed match exits with code 69.",
		run: func(c *call, args []string) error {
			if len(args) != 1 {
				return unsupported(noErlang)
			}
			return c.eval(args[0])
		},
	}
}

// noErlang does not quote the expression, which may contain a password.
const noErlang = "Not supported: Warren has no Erlang runtime, so it cannot evaluate expressions; \"help eval\" lists the exceptions"

// expression returns a pattern for a whole expression. A space in the pattern matches any white space, and the final period is optional.
func expression(pattern string) *regexp.Regexp {
	return regexp.MustCompile(`(?s)^\s*` + strings.ReplaceAll(pattern, " ", `\s*`) + `\s*\.?\s*$`)
}

func (c *call) eval(text string) error {
	switch {
	case expression(`rabbit_nodes:reached_target_cluster_size \( \)`).MatchString(text):
		ok, _, err := c.healthy("reached-target-cluster-size")
		if err != nil {
			return err
		}
		return c.printResult(term(ok), ok)
	case expression(`node \( \)`).MatchString(text):
		name, err := c.nodeName()
		if err != nil {
			return err
		}
		return c.printResult(policy.Atom(name), name)
	case expression(`application:get_env \( rabbit , plugins_dir \)`).MatchString(text):
		if _, err := c.nodeName(); err != nil {
			return err
		}
		return c.printResult(term(nil), nil) // Warren has no plugin directories
	}
	if check := parseHealthCheck(text); check != nil {
		return c.evalHealthCheck(check)
	}
	logins := parsePasswordCheck(text)
	if len(logins) == 0 {
		return unsupported(noErlang)
	}
	return c.evalPasswordCheck(logins)
}

// evalPasswordCheck prints whether one of the logins is valid. As in RabbitMQ, a wrong password is a result and not a failure.
func (c *call) evalPasswordCheck(logins []control.Credentials) error {
	for _, login := range logins {
		err := c.node.Authenticate(c.ctx, login)
		if err == nil {
			return c.printResult(fmt.Sprintf("{ok,{user,%s}}", term(login.Username)), map[string]any{"result": "ok", "user": login.Username})
		}
		if r, ok := errors.AsType[*control.Refusal](err); !ok || r.Code != http.StatusForbidden {
			return err
		}
	}
	user := logins[0].Username
	return c.printResult(fmt.Sprintf(`{refused,%s,"user '~ts' - invalid credentials",[%[1]s]}`, term(user)), map[string]any{"result": "refused", "user": user})
}

// parsePasswordCheck returns the credentials in a call of check_user_pass_login, or nil for any other text. It can return two results,
// because Puppet escapes quotes but not backslashes. The first is the password that Erlang reads, and the second the one that Puppet means.
func parsePasswordCheck(text string) (logins []control.Credentials) {
	const (
		function = `rabbit_access_control:check_user_pass_login`
		quoted   = `"((?:[^"\\]|\\.)*)"`
		binary   = `(?:list_to_binary \( ` + quoted + ` \)|<< ` + quoted + `(?:/utf8)? >>)`
		puppet   = function + `\(list_to_binary\("([^"]*)"\), list_to_binary\("((?:[^"]|\\")*)"\)\)`
	)
	if m := expression(function + ` \( ` + binary + ` , ` + binary + ` \)`).FindStringSubmatch(text); m != nil {
		user, userOK := unescapeErlang(m[1] + m[2])
		password, passwordOK := unescapeErlang(m[3] + m[4])
		if userOK && passwordOK {
			logins = append(logins, control.Credentials{Username: user, Password: password})
		}
	}
	if m := expression(puppet).FindStringSubmatch(text); m != nil && utf8.ValidString(text) {
		logins = append(logins, control.Credentials{Username: m[1], Password: strings.ReplaceAll(m[2], `\"`, `"`)})
	}
	return slices.Compact(logins)
}

var erlangEscape = regexp.MustCompile(`(?s)\\(?:[0-7]{1,3}|x[[:xdigit:]]{2}|x\{[[:xdigit:]]+\}|\^[a-zA-Z]|.)`)

// unescapeErlang returns the bytes of an Erlang string. It reports false if an escape is invalid or the result is not UTF-8.
func unescapeErlang(quoted string) (text string, ok bool) {
	const letters, meanings = "bdefnrstv", "\b\x7f\x1b\f\n\r \t\v"
	ok = true
	code := func(digits string, base int) string {
		n, err := strconv.ParseUint(digits, base, 8)
		ok = ok && err == nil
		return string([]byte{byte(n)})
	}
	text = erlangEscape.ReplaceAllStringFunc(quoted, func(escape string) string {
		switch first, i := escape[1], strings.IndexByte(letters, escape[1]); {
		case i >= 0:
			return meanings[i : i+1]
		case first >= '0' && first <= '7':
			return code(escape[1:], 8)
		case first == 'x':
			return code(strings.Trim(escape[2:], "{}"), 16)
		case first == '^':
			ok = ok && len(escape) == 3
			return string([]byte{escape[len(escape)-1] & 0x1f})
		}
		return escape[1:]
	})
	return text, ok && utf8.ValidString(text)
}
