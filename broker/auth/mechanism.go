package auth

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// The SASL mechanisms.
const (
	Plain     = "PLAIN"
	AMQPlain  = "AMQPLAIN"
	External  = "EXTERNAL"  // the user name comes from the client certificate
	Anonymous = "ANONYMOUS" // the client logs in as Config.AnonymousUser
)

// DefaultMechanisms returns the mechanisms that need no configuration.
func DefaultMechanisms() []string { return []string{Plain, AMQPlain} }

// CheckMechanism returns an error for an unknown mechanism.
func CheckMechanism(name string) error {
	if known := []string{Plain, AMQPlain, External, Anonymous}; !slices.Contains(known, name) {
		return fmt.Errorf("unknown SASL mechanism %q; choose from %v", name, known)
	}
	return nil
}

// Offer lists the mechanisms that are available on the attempt's connection.
func (c *Checker) Offer(a Attempt) (names []string) {
	for _, name := range c.cfg.Mechanisms {
		if (name == External && a.TLS == nil) || (name == Anonymous && c.cfg.AnonymousUser == "") {
			continue
		}
		names = append(names, name)
	}
	return names
}

// mechanismName is the syntax of a SASL mechanism's name (RFC 4422, section 3.1). It also allows the empty name.
var mechanismName = regexp.MustCompile(`^[A-Z0-9_-]{0,20}$`)

// unknownMechanism quotes only a well-formed name, or a known name in the wrong case. Other text could be misplaced credentials.
func unknownMechanism(name string) error {
	text := "unknown authentication mechanism: the name is malformed"
	if mechanismName.MatchString(name) || CheckMechanism(strings.ToUpper(name)) == nil {
		text = fmt.Sprintf("unknown authentication mechanism '%s'", name)
	}
	return &Error{Kind: ErrUnknownMechanism, Text: text}
}

// claim extracts the credentials from a login attempt.
func (c *Checker) claim(a Attempt) (claim Credentials, err error) {
	switch {
	case a.WithoutSASL && a.Mechanism == Plain:
		return Credentials{User: a.User, Password: a.Password}, nil
	case a.WithoutSASL && a.Mechanism == External, a.WithoutSASL && a.Mechanism == Anonymous && c.cfg.AnonymousUser != "":
	case !slices.Contains(c.Offer(a), a.Mechanism):
		return claim, unknownMechanism(a.Mechanism)
	}
	switch a.Mechanism {
	case Plain:
		return ParsePlain(a.Response)
	case AMQPlain:
		return ParseAMQPlain(a.Response)
	case Anonymous:
		return Credentials{User: c.cfg.AnonymousUser, Password: c.cfg.AnonymousPassword, Proven: c.cfg.AnonymousPassword == ""}, nil
	default:
		claim.Proven = true
		if claim.User, err = c.cfg.CertLogin.Name(a.TLS); err != nil {
			err = refusedLogin(a.Mechanism, err)
		}
		return claim, err
	}
}
