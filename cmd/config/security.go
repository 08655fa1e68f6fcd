package config

import (
	"fmt"
	"math"
	"net/netip"
	"strconv"
	"strings"

	"github.com/warrenmq/warren/broker/auth"
)

// security is who is let in, and how.
func (s *Settings) security() []Setting {
	c := &s.Node
	return []Setting{
		{Keys: "auth_mechanisms.$ auth_mechanisms", Flag: "auth-mechanisms", Default: "PLAIN,AMQPLAIN", Value: parsed(&c.Auth.Mechanisms, "list", mechanisms), Read: items,
			Meaning: "SASL mechanisms that clients are offered: PLAIN, AMQPLAIN, EXTERNAL, ANONYMOUS"},
		{Keys: "anonymous_login_user", Flag: "anonymous-login-user", Default: "none", Value: parsed(&c.Auth.AnonymousUser, "text", orNone),
			Meaning: "who clients are that log in with ANONYMOUS; none: nobody can"},
		{Keys: "ssl_cert_login_from", Flag: "ssl-cert-login-from", Default: "distinguished_name", Value: oneOf(&c.Auth.CertLogin.From,
			choice[auth.CertField]{"distinguished_name", auth.DistinguishedName}, choice[auth.CertField]{"common_name", auth.CommonName},
			choice[auth.CertField]{"subject_alternative_name", auth.SubjectAltName}, choice[auth.CertField]{"subject_alt_name", auth.SubjectAltName}),
			Meaning: "what in a client's certificate is its user's name, for EXTERNAL"},
		{Keys: "ssl_cert_login_san_type", Flag: "ssl-cert-login-san-type", Default: "dns", Value: oneOf(&c.Auth.CertLogin.SANType,
			choice[auth.SANType]{"dns", auth.SANDNS}, choice[auth.SANType]{"email", auth.SANEmail},
			choice[auth.SANType]{"uri", auth.SANURI}, choice[auth.SANType]{"ip", auth.SANIP}),
			Meaning: "kind of subject alternative name that is meant"},
		{Keys: "ssl_cert_login_san_index", Flag: "ssl-cert-login-san-index", Default: "0", Value: number(&c.Auth.CertLogin.SANIndex, 0),
			Meaning: "which of that kind, counted from 0"},
		{Keys: "ssl_options.password", Flag: "tls-key-password", Secret: true, Value: text(&c.TLS.Password), Meaning: "password of the TLS key, if it is encrypted"},
		{Keys: "ssl_options.depth", Flag: "tls-depth", Value: parsed(&c.TLS.Depth, "number", depth),
			Meaning: "authorities that may stand between a client's certificate and a trusted one (default: any number)"},
		{Keys: "ssl_options.versions.$", Flag: "tls-versions", Default: "tlsv1.2,tlsv1.3", Read: items, Value: versions(&c.TLS.Versions), Meaning: "versions of TLS that are spoken"},
		{Keys: "ssl_options.ciphers.$", Flag: "tls-ciphers", Read: items, Value: ciphers(&c.TLS.Ciphers), Meaning: "cipher suites of TLS 1.2, by OpenSSL's names (default: all that are secure)"},
		{Keys: "credential_validator.validation_backend", Flag: "password-rule", Default: "accept_everything", Value: validator(&c.Auth.Passwords.By),
			Meaning: "what new passwords must have: min_password_length or password_regexp, which the next two say"},
		{Keys: "credential_validator.min_length", Flag: "password-min-length", Default: "5", Value: number(&c.Auth.Passwords.MinLength, math.MaxInt32), Meaning: "bytes of a new password at least"},
		{Keys: "credential_validator.regexp", Flag: "password-regexp", Value: text(&s.passwordRegexp), Meaning: "what is found in every new password"},
		{Keys: "password_hashing_module", Flag: "password-hashing", Default: "sha256", Value: oneOf(&c.Auth.Passwords.Hashing,
			choice[string]{"sha256", ""}, choice[string]{"sha512", auth.SHA512}, choice[string]{auth.SHA256, ""}, choice[string]{auth.SHA512, auth.SHA512},
			choice[string]{"pbkdf2_sha256", auth.PBKDF2}, choice[string]{auth.PBKDF2, auth.PBKDF2}),
			Meaning: "how new passwords are hashed, with a salt: sha256, sha512, or pbkdf2_sha256, which is slow to guess"},
		{Flag: "track-auth-attempt-source", Default: "false", Value: boolean(&c.Auth.TrackSources),
			Meaning: "count attempts to log in by address and user, too (/api/auth/attempts/<node>/source)"},
		{Flag: "handshakes-max", Default: "1000", Value: number(&c.Auth.MaxHandshakes, math.MaxInt32),
			Meaning: "clients that log in at the same time; others wait, and who takes long gives up his place"},
		{Flag: "handshakes-max-per-address", Value: orAny(&c.Auth.MaxHandshakesPerAddress),
			Meaning: "those of one address, with the PROXY protocol the client's own; others are refused. 0: any number (default: an eighth more than handshakes_max, " +
				"so that all get in that come back at once behind one load balancer, while who guesses passwords leaves room for others)"},
		{Keys: "proxy_protocol", Flag: "proxy-protocol", Default: "false", Value: oneOf(&c.Auth.Proxy.On, choice[bool]{"false", false}, choice[bool]{"true", true}),
			Meaning: "AMQP clients come through proxies that say who they are, by version 1 or 2 of the PROXY protocol; true: connections without its header are refused"},
		{Flag: "proxy-sources", Value: parsed(&c.Auth.Proxy.Sources, "list", prefixes),
			Meaning: "addresses of these proxies, as in 10.0.0.0/8,192.0.2.1; others are clients themselves (default: all are proxies)"},
	}
}

// validator reads the name of one of RabbitMQ's modules, or what tells it from the others.
func validator(to *auth.Validator) *value[auth.Validator] {
	v := oneOf(to, choice[auth.Validator]{"accept_everything", auth.AcceptEverything},
		choice[auth.Validator]{"min_password_length", auth.MinPasswordLength}, choice[auth.Validator]{"password_regexp", auth.PasswordPattern})
	parse := v.parse
	v.parse = func(s string) (auth.Validator, error) {
		return parse(strings.TrimPrefix(s, "rabbit_credential_validator_"))
	}
	return v
}

// prefixes reads networks and single addresses.
func prefixes(s string) (list []netip.Prefix, err error) {
	for _, item := range split(s) {
		if ip, err := netip.ParseAddr(item); err == nil {
			list = append(list, netip.PrefixFrom(ip, ip.BitLen()))
			continue
		}
		network, err := netip.ParsePrefix(item)
		if err != nil {
			return nil, fmt.Errorf("%q is neither an address nor a network as in 10.0.0.0/8", item)
		}
		list = append(list, network)
	}
	return list, nil
}

// parsed is a setting whose text has a grammar of its own.
func parsed[T any](to *T, kind string, parse func(string) (T, error)) *value[T] {
	return &value[T]{to: to, kind: kind, parse: parse}
}

func mechanisms(s string) ([]string, error) {
	names := split(s)
	for i, name := range names {
		names[i] = strings.ToUpper(name)
		if err := auth.CheckMechanism(names[i]); err != nil {
			return nil, err
		}
	}
	return names, nil
}

// orNone: the word none stands for nothing.
func orNone(s string) (string, error) {
	if s == "none" {
		return "", nil
	}
	return s, nil
}

func depth(s string) (*int, error) {
	if s == "" {
		return nil, nil
	}
	n, err := strconv.Atoi(s)
	return &n, err
}
