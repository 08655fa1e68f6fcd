package spec

import (
	"cmp"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/pattern"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/internal/broker/typed"
	"github.com/warrenmq/warren/internal/errcode"
)

// maxUserTags is RabbitMQ's limit.
const maxUserTags = 32

// User parses a user and validates any plaintext password with rule. For an invalid user, reason holds RabbitMQ's error text and detail may
// hold a further explanation.
func User(name string, f Object, rule auth.PasswordRule) (u auth.User, reason, detail string) {
	u.Name = name
	if u.Tags, reason = userTags(f); reason == "" {
		reason = setPassword(f, rule.Hashing, &u)
	}
	if password, given := f["password"].(string); given && reason == "" {
		if err := rule.Check(password); err != nil {
			return u, "credential_validation_failed", err.Error()
		}
	}
	return u, reason, ""
}

// userTags parses a user's tags: a list or a comma-separated string.
func userTags(f Object) (list []string, reason string) {
	switch v := f["tags"].(type) {
	case nil:
		switch f["administrator"] { // sent by very old clients
		case nil:
			return nil, "tags_not_present"
		case true, "true":
			return []string{"administrator"}, ""
		}
		return nil, ""
	case string:
		for tag := range strings.SplitSeq(v, ",") {
			if tag != "" {
				list = append(list, strings.TrimSpace(tag))
			}
		}
	case []any:
		for _, tag := range v {
			text, ok := tag.(string)
			if !ok {
				return nil, "every tag must be a string, not " + Format(tag)
			}
			list = append(list, strings.TrimSpace(text))
		}
	default:
		return nil, "tags should be a list or a string, actually was " + policy.Term(v)
	}
	if len(list) > maxUserTags {
		return nil, fmt.Sprintf("A user can have at most %d tags (received %d)", maxUserTags, len(list))
	}
	return list, ""
}

// setPassword parses a password or a password hash. A user with neither cannot log in with a password.
func setPassword(f Object, hashing string, u *auth.User) (reason string) {
	_, hasPassword := f["password"]
	_, hasHash := f["password_hash"]
	switch {
	case hasPassword && hasHash:
		return "both_password_and_password_hash_are_provided"
	case hasPassword:
		password, ok := f["password"].(string)
		if !ok {
			return "password must be a string" // do not quote the value: it may be a password, and imports log this text
		}
		u.PasswordHash, u.HashingAlgorithm = auth.NewPasswordHash(hashing, password), hashing
	case hasHash:
		text, ok := f["password_hash"].(string) // reject null, which would otherwise clear the password
		hash, err := base64.StdEncoding.DecodeString(text)
		if err != nil || !ok {
			return "{not_base64," + policy.Term(f["password_hash"]) + "}"
		}
		u.PasswordHash = hash
		algorithm, ok := f.OptionalString("hashing_algorithm")
		if !ok || !slices.Contains([]string{"", auth.SHA256, auth.SHA512, auth.MD5, auth.PBKDF2}, algorithm) {
			return "unknown hashing algorithm " + policy.Term(f["hashing_algorithm"])
		}
		u.HashingAlgorithm = cmp.Or(algorithm, hashing)
	}
	return ""
}

// Grants are the Limits and Permissions in a user definition.
type Grants struct {
	Limits      map[string]int64
	Permissions []auth.Permission
}

// UserGrants parses the "limits" field. For a new user, it also parses "permissions", which is keyed by virtual host.
func UserGrants(user string, exists bool, f Object, hasVHost func(string) bool) (g Grants, err error) {
	limits, err := f.object("limits")
	if err != nil {
		return g, err
	}
	permissions, err := f.object("permissions")
	if err != nil {
		return g, err
	}
	var reason string
	if g.Limits, reason = UserLimits(limits); reason != "" || exists {
		return g, Invalid(reason)
	}
	for _, vhost := range slices.Sorted(maps.Keys(permissions)) {
		p, err := inlinePermission(user, vhost, permissions, hasVHost)
		if err != nil {
			return g, fmt.Errorf("permissions: %w", err)
		}
		g.Permissions = append(g.Permissions, p)
	}
	return g, nil
}

// MergeLimits applies g.Limits on top of the old limits. It returns the result and reports whether any limit changed.
func (g Grants) MergeLimits(old map[string]int64) (limits map[string]int64, changed bool) {
	limits = make(map[string]int64)
	maps.Copy(limits, old)
	maps.Copy(limits, g.Limits)
	return limits, !maps.Equal(limits, old)
}

func inlinePermission(user, vhost string, permissions Object, hasVHost func(string) bool) (p auth.Permission, err error) {
	if !hasVHost(vhost) {
		return p, errcode.VHostNotFound.Wrap(Invalid(fmt.Sprintf("virtual host %q does not exist", vhost)))
	}
	f, err := permissions.object(vhost)
	if err != nil {
		return p, err
	}
	rules, err := f.Patterns("configure", "write", "read")
	if err != nil {
		return p, err
	}
	return auth.Permission{User: user, VHost: vhost, Configure: rules[0], Write: rules[1], Read: rules[2]}, nil
}

// Patterns is like Strings, but also requires each value to be a valid permission pattern.
func (f Object) Patterns(keys ...string) ([]string, error) {
	list, err := f.Strings(keys...)
	if err != nil {
		return nil, err
	}
	for _, text := range list {
		if pattern.TooLarge(text) {
			return nil, Invalid("the regular expression is too large")
		}
		if fault, is := errors.AsType[*pattern.Error](auth.CheckExpression(text)); is {
			return nil, Invalid("{invalid_regexp," + policy.Term(text) + "," + fault.Term() + "}")
		}
	}
	return list, nil
}

// knownTags lists the user tags that have an effect.
var knownTags = []string{"administrator", "monitoring", "policymaker", "management", "impersonator", "protected", "standby"}

// shortenedTags maps common abbreviations to the tags that they stand for.
var shortenedTags = map[string]string{"admin": "administrator", "monitor": "monitoring", "manager": "management", "policy": "policymaker"}

// TagWarnings describes the probable mistakes in a user's tags. Other unknown tags cause no warning, because operators use them as labels.
func TagWarnings(tags []string) (warnings []string) {
	for _, tag := range tags {
		words := strings.FieldsFunc(tag, func(r rune) bool { return r == ',' || r == ';' || unicode.IsSpace(r) })
		hasKnown := slices.ContainsFunc(words, func(word string) bool { return slices.Contains(knownTags, word) })
		meant := cmp.Or(typed.Nearest(tag, knownTags), shortenedTags[strings.ToLower(tag)])
		switch {
		case meant != "":
			warnings = append(warnings, fmt.Sprintf("tag %.64q has no effect; did you mean %q?", tag, meant))
		case len(words) > 1 && (hasKnown || strings.Contains(tag, ",")):
			warnings = append(warnings, fmt.Sprintf("%.64q is one tag and has no effect; give each tag as a separate argument or list item", tag))
		}
	}
	return warnings[:min(len(warnings), maxTypos)]
}
