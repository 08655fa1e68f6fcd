package ctl

import (
	"regexp"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/cmd/internal/suggest"
)

// hint returns a remedy for an error whose text must stay equal to RabbitMQ's, or "".
func (f *failure) hint(command string) string {
	switch {
	case f.code == exitNoPerm:
		return accessHint(f.text)
	case strings.HasPrefix(f.text, "Validation failed") && strings.HasSuffix(command, "_policy"):
		return policyHint(f.text, command == "set_operator_policy")
	}
	return f.remedy
}

// partitionHint returns the remedy for a missing stream that has the name of a super stream. If the lookup fails, there is no hint.
func (c *call) partitionHint(name string) string {
	partitions, err := c.partitions(name)
	if err != nil || len(partitions) == 0 {
		return ""
	}
	return "'" + name + "' is a super stream. Name one of its partitions, such as '" + partitions[0] + "'."
}

func accessHint(text string) string {
	has := func(part string) bool { return strings.Contains(text, part) }
	switch {
	case text == "Unauthorized":
		return "the node needs credentials. Pass --username and --password-file, or set WARREN_USERNAME and WARREN_PASSWORD."
	case has("Login failed"), has("Login was refused"):
		return "check the username and the password. On the node's machine, 'warrenctl change_password' sets a new password."
	case has("only log in via localhost"):
		return "this user cannot log in remotely. On the node's machine, create another user with 'warrenctl add_user'."
	case strings.HasPrefix(text, "Not ") && strings.HasSuffix(text, " user"), has("access object"):
		return "the user lacks a tag that this command needs. An administrator can set it with 'warrenctl set_user_tags'."
	case has("refused for user") && has("topic"):
		return "the user lacks a topic permission. An administrator can grant it with 'warrenctl set_topic_permissions'."
	case has("refused for user"), has("access virtual host"), has("Access refused"):
		return "the user lacks a permission in this virtual host. An administrator can grant it with 'warrenctl set_permissions'."
	}
	return ""
}

var (
	// erlangKey matches the start of a key-value pair, and erlangString matches a string, as RabbitMQ prints them.
	erlangKey    = regexp.MustCompile(`\{<<"([^"]*)"(?:/utf8)?>>,`)
	erlangString = regexp.MustCompile(`<<"([^"]*)"(?:/utf8)?>>`)
	quotedNumber = regexp.MustCompile(`<<"-?\d+">> is not`)
)

func policyHint(text string, operator bool) string {
	switch {
	case strings.Contains(text, "are not recognised policy settings"):
		var hints []string
		for _, match := range erlangKey.FindAllStringSubmatch(text, -1) {
			hints = append(hints, policyKeyHint(match[1], operator))
		}
		return strings.Join(hints, " ")
	case strings.Contains(text, "should be regular expression"):
		return `the pattern must be a regular expression, not a wildcard. For example, '.*' matches every name, and '^orders\.' matches a prefix.`
	case strings.Contains(text, "is not a valid max age"):
		return `max-age is a string with a positive whole number and one of the case-sensitive units Y, M (months), D, h, m and s, such as "7D".`
	case strings.Contains(text, policy.SilenceKey): // the error has the details
	case quotedNumber.MatchString(text):
		return "the value is a string. Write a number without quotes."
	case erlangString.MatchString(text):
		return "this key does not accept the string " + erlangString.ReplaceAllString(erlangString.FindString(text), `"$1"`) +
			". Write numbers without quotes or units: times in milliseconds, and sizes in bytes."
	}
	return ""
}

func policyKeyHint(key string, operator bool) string {
	if operator && slices.Contains(policy.Keys(false), key) {
		return "'" + key + "' is not allowed in an operator policy; use set_policy."
	}
	text := "'" + key + "' is not a policy key."
	if like := suggest.Similar(strings.TrimPrefix(key, "x-"), policy.Keys(operator)); len(like) > 0 {
		text += " Did you mean " + suggest.Quote(like) + "?"
	}
	return text
}
