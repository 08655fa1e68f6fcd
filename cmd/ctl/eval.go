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
	"github.com/warrenmq/warren/internal/erlang"
	"github.com/warrenmq/warren/internal/xslices"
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
			return evalExpression(c, args[0])
		},
	}
}

// noErlang does not quote the expression, which may contain a password.
const noErlang = "Not supported: Warren has no Erlang runtime, so it cannot evaluate expressions; \"help eval\" lists the exceptions"

// expression returns a pattern for a whole expression. A space in the pattern matches any white space, and the final period is optional.
func expression(pattern string) *regexp.Regexp {
	return regexp.MustCompile(`(?s)^\s*` + strings.ReplaceAll(pattern, " ", `\s*`) + `\s*\.?\s*$`)
}

func evalExpression(c *call, text string) error {
	switch {
	case expression(`rabbit_nodes:reached_target_cluster_size \( \)`).MatchString(text):
		_, err := c.node.Read(c.ctx, control.Path("health", "checks", "reached-target-cluster-size"))
		if err != nil && refusedWith(err, http.StatusServiceUnavailable) == nil {
			return err
		}
		return c.out.print(term(err == nil), err == nil)
	case expression(`node \( \)`).MatchString(text):
		name, err := c.node.name()
		if err != nil {
			return err
		}
		return c.out.print(policy.Atom(name), name)
	case expression(`application:get_env \( rabbit , plugins_dir \)`).MatchString(text):
		if _, err := c.node.name(); err != nil {
			return err
		}
		return c.out.print(term(nil), nil) // Warren has no plugin directories
	}
	if check := parseHealthCheck(text); check != nil {
		return evalHealthCheck(c, check)
	}
	logins := parsePasswordCheck(text)
	if len(logins) == 0 {
		return unsupported(noErlang)
	}
	return evalPasswordCheck(c, logins)
}

// evalPasswordCheck prints whether one of the logins is valid. As in RabbitMQ, a wrong password is a result and not a failure.
func evalPasswordCheck(c *call, logins []control.Credentials) error {
	for _, login := range logins {
		err := c.node.Authenticate(c.ctx, login)
		if err == nil {
			return c.out.print(fmt.Sprintf("{ok,{user,%s}}", term(login.Username)), map[string]any{"result": "ok", "user": login.Username})
		}
		if r, ok := errors.AsType[*control.Refusal](err); !ok || r.Code != http.StatusForbidden {
			return err
		}
	}
	user := logins[0].Username
	return c.out.print(fmt.Sprintf(`{refused,%s,"user '~ts' - invalid credentials",[%[1]s]}`, term(user)), map[string]any{"result": "refused", "user": user})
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

// healthExpression is a sequence of matches and comparisons, like the health check that docker-library publishes for RabbitMQ. As in Erlang,
// only a match can fail, and the last step gives the result.
type healthExpression []healthStep

// healthStep is "left operator right", or a single term if the operator is empty.
type healthStep struct {
	left, right any
	operator    string
}

// nodeFact is a function call in a health check.
type nodeFact int

const (
	factName nodeFact = iota
	factBooted
	factAlarms
	factListeners
)

// factCalls has the tokens of each supported call.
var factCalls = map[string]nodeFact{
	"node ( )":               factName,
	"rabbit : is_booted ( )": factBooted, "rabbit : is_booted ( node ( ) )": factBooted,
	"rabbit : is_running ( )": factBooted, "rabbit : is_running ( node ( ) )": factBooted,
	"rabbit : alarms ( )":                      factAlarms,
	"rabbit_networking : active_listeners ( )": factListeners,
}

// anyTerm is the pattern "_", and nonEmptyList is the pattern "[_|_]".
type (
	anyTerm      struct{}
	nonEmptyList struct{}
)

// parseHealthCheck returns nil if text is anything other than a health check.
func parseHealthCheck(text string) (check healthExpression) {
	r := erlang.NewReader(text)
	var calls, patterns int
	r.Extension = func() (any, bool) {
		for tokens, fact := range factCalls {
			if r.Skip(strings.Fields(tokens)...) {
				calls++
				return fact, true
			}
		}
		switch {
		case r.Skip("_"):
			patterns++
			return anyTerm{}, true
		case r.Skip("[", "_", "|", "_", "]"):
			patterns++
			return nonEmptyList{}, true
		}
		return nil, false
	}
	operators := []string{"=:=", "=/=", "==", "/=", "="}
	for more := true; more; more = r.Skip(",") {
		var step healthStep
		var err error
		callsBefore := calls
		if step.left, err = r.Term(); err != nil {
			return nil
		}
		if i := slices.IndexFunc(operators, func(operator string) bool { return r.Skip(operator) }); i >= 0 {
			step.operator = operators[i]
			if step.operator == "=" && calls == callsBefore {
				patterns = 0 // valid only on the left side of a match
			}
			step.right, err = r.Term()
		}
		if err != nil || patterns > 0 {
			return nil
		}
		check = append(check, step)
	}
	if r.End() != nil || calls == 0 {
		return nil
	}
	return check
}

func evalHealthCheck(c *call, check healthExpression) error {
	result, err := check.run(func(fact nodeFact) (any, error) { return lookUpFact(c, fact) })
	if err != nil {
		return err
	}
	var value any = formatTerm(result)
	if result == erlang.Atom("true") || result == erlang.Atom("false") {
		value = result == erlang.Atom("true")
	}
	return c.out.print(formatTerm(result), value)
}

// run returns the value of the last step.
func (check healthExpression) run(lookUp func(nodeFact) (any, error)) (result any, err error) {
	for _, step := range check {
		left, err := resolveFacts(step.left, lookUp)
		if err != nil {
			return nil, err
		}
		right, err := resolveFacts(step.right, lookUp)
		if err != nil {
			return nil, err
		}
		switch equal := termsMatch(left, right); {
		case step.operator == "":
			result = left
		case step.operator != "=":
			result = erlang.Atom(fmt.Sprint(equal != strings.Contains(step.operator, "/")))
		case equal:
			result = right
		default:
			return nil, &failure{code: exitUnavailable, text: "{badmatch," + formatTerm(right) + "}"}
		}
	}
	return result, nil
}

// resolveFacts replaces the calls in a term with their results.
func resolveFacts(t any, lookUp func(nodeFact) (any, error)) (any, error) {
	each := func(items []any) (_ []any, err error) {
		items = slices.Clone(items)
		for i := 0; i < len(items) && err == nil; i++ {
			items[i], err = resolveFacts(items[i], lookUp)
		}
		return items, err
	}
	switch t := t.(type) {
	case nodeFact:
		return lookUp(t)
	case erlang.Tuple:
		items, err := each(t)
		return erlang.Tuple(items), err
	case erlang.List:
		items, err := each(t)
		return erlang.List(items), err
	case erlang.Map:
		return nil, unsupported(noErlang)
	}
	return t, nil
}

func termsMatch(pattern, value any) bool {
	list, isList := value.(erlang.List)
	switch p := pattern.(type) {
	case anyTerm:
		return true
	case nonEmptyList:
		return len(list) > 0
	case erlang.List:
		return isList && slices.EqualFunc(p, list, termsMatch)
	case erlang.Tuple:
		tuple, isTuple := value.(erlang.Tuple)
		return isTuple && slices.EqualFunc(p, tuple, termsMatch)
	}
	return pattern == value
}

func formatTerm(t any) string {
	join := func(items []any) string { return strings.Join(xslices.Map(items, formatTerm), ",") }
	switch t := t.(type) {
	case erlang.Atom:
		return policy.Atom(string(t))
	case erlang.Tuple:
		return "{" + join(t) + "}"
	case erlang.List:
		return "[" + join(t) + "]"
	}
	return fmt.Sprint(t)
}

// lookUpFact returns the result of a call. A node in maintenance mode counts as stopped, because stop_app puts it in that mode.
func lookUpFact(c *call, fact nodeFact) (any, error) {
	self, err := c.node.describe()
	if err != nil {
		return nil, err
	}
	booted := self.Ready && !self.Drained
	var list erlang.List
	switch {
	case fact == factName:
		return erlang.Atom(self.Name), nil
	case fact == factBooted:
		return erlang.Atom(fmt.Sprint(booted)), nil
	case !booted:
		return nil, &failure{code: exitUnavailable, text: notRunning(self)}
	case fact == factAlarms:
		_, alarms, err := c.node.alarms(true) // RabbitMQ's function also omits the alarms of other nodes
		for _, a := range alarms {
			list = append(list, erlang.Tuple{erlang.Atom(a.Type), erlang.Atom(a.Resource), erlang.Atom(a.Node)})
		}
		return list, err
	}
	_, listeners, err := c.node.listeners()
	for _, l := range listeners {
		list = append(list, erlang.Tuple{
			erlang.Atom("listener"), erlang.Atom(l.Node), erlang.Atom(l.Protocol), erlang.String(l.IPAddress), erlang.Number(fmt.Sprint(l.Port)),
		})
	}
	return list, err
}
