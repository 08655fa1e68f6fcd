package auth

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/wire"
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

// ParsePlain parses a SASL PLAIN response: an empty authorization ID, the user and the password, separated by zero
// bytes.
func ParsePlain(response []byte) (Credentials, error) {
	id, rest, ok := bytes.Cut(response, []byte{0})
	if !ok || len(id) > 0 {
		return Credentials{}, malformed("response invalid")
	}
	user, password, ok := bytes.Cut(rest, []byte{0})
	if !ok || bytes.IndexByte(password, 0) >= 0 {
		return Credentials{}, malformed("response invalid")
	}
	return Credentials{User: string(user), Password: string(password)}, nil
}

// ParseAMQPlain parses an AMQPLAIN response, which is an AMQP table without the length prefix. The fields LOGIN and
// PASSWORD must be strings. Other fields may have any type.
func ParseAMQPlain(response []byte) (Credentials, error) {
	table := append(binary.BigEndian.AppendUint32(nil, uint32(len(response))), response...)
	fields, err := wire.SplitTable(table)
	if err != nil {
		return Credentials{}, unsupportedField()
	}
	var c Credentials
	var hasUser, hasPassword bool
	for _, f := range fields {
		to, has := &c.User, &hasUser
		switch f.Key {
		case "LOGIN":
		case "PASSWORD":
			to, has = &c.Password, &hasPassword
		default:
			continue
		}
		if kind := f.Value[0]; kind != 'S' && kind != 'x' {
			return Credentials{}, unsupportedField()
		}
		*to, *has = string(f.Value[5:]), true // skip the type and length
	}
	if !hasUser || !hasPassword {
		return Credentials{}, malformed("AMQPLAIN auth info is missing LOGIN or PASSWORD field")
	}
	return c, nil
}

func unsupportedField() error {
	return malformed("AMQPLAIN auth info uses unsupported type for LOGIN or PASSWORD field")
}

// malformed returns an ErrMalformed with the given text. Unlike RabbitMQ, it does not quote the SASL response, which holds a password.
func malformed(text string) error { return &Error{Kind: ErrMalformed, Text: text} }
