package config

import (
	"fmt"
	"math"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/cmd/conf"
)

// security returns the settings for client logins and passwords.
func (s *Settings) security() []Setting {
	c := &s.Node
	return []Setting{
		{Keys: "auth_mechanisms.$ auth_mechanisms", Flag: "auth-mechanisms", Default: "PLAIN,AMQPLAIN,ANONYMOUS",
			Value: parsed(&c.Auth.Mechanisms, "list", mechanisms), Read: items,
			Meaning: "SASL mechanisms offered to clients, comma separated: PLAIN, AMQPLAIN, EXTERNAL or ANONYMOUS."},
		{Keys: "loopback_users.$ loopback_users", Flag: "loopback-users", Default: "guest", Value: wordsOrNone(&c.LoopbackUsers), Read: switched,
			Meaning: "Users that can connect only from localhost, comma separated. Use none to let every user connect remotely."},
		{Keys: "anonymous_login_user", Flag: "anonymous-login-user", Default: "guest", Value: orNothing(&c.Auth.AnonymousUser),
			Meaning: "User that clients are logged in as when they use the ANONYMOUS mechanism. Use none to refuse anonymous logins. " +
				"If you set it, it also applies to MQTT clients without credentials."},
		{Keys: "anonymous_login_pass", Flag: "anonymous-login-pass", Default: "guest", Secret: true, Value: text(&c.Auth.AnonymousPassword),
			Meaning: "Password of anonymous_login_user. For a user other than guest, ANONYMOUS is offered only if you list it in auth_mechanisms."},
		{Keys: "ssl_cert_login_from", Flag: "ssl-cert-login-from", Default: "distinguished_name", Value: certField(&c.Auth.CertLogin.From),
			Meaning: "Field of the client certificate that provides the username for the EXTERNAL mechanism."},
		{Keys: "ssl_cert_login_san_type", Flag: "ssl-cert-login-san-type", Default: "dns", Value: sanType(&c.Auth.CertLogin.SANType),
			Meaning: "Type of the subject alternative name that provides the username, if ssl_cert_login_from is subject_alternative_name."},
		{Keys: "ssl_cert_login_san_index", Flag: "ssl-cert-login-san-index", Default: "0", Value: number(&c.Auth.CertLogin.SANIndex, 0),
			Meaning: "Which subject alternative name provides the username if the certificate has several of the selected type. The first is 0."},
		{Keys: "credential_validator.validation_backend", Flag: "password-rule", Default: "accept_everything", Value: validator(&c.Auth.Passwords.By),
			Meaning: "Rule for new passwords: " +
				"accept_everything, min_password_length (see credential_validator.min_length) or password_regexp (see credential_validator.regexp)."},
		{Keys: "credential_validator.min_length", Flag: "password-min-length", Default: "5", Value: number(&c.Auth.Passwords.MinLength, math.MaxInt32),
			Meaning: "Minimum length of a new password in bytes, for the min_password_length rule."},
		{Keys: "credential_validator.regexp", Flag: "password-regexp", Value: text(&s.passwordRegexp),
			Meaning: "Regular expression that a new password must match, for the password_regexp rule."},
		{Keys: "password_hashing_module", Flag: "password-hashing", Default: "sha256", Value: oneOf(&c.Auth.Passwords.Hashing,
			choice[string]{"sha256", ""}, choice[string]{"sha512", auth.SHA512}, choice[string]{auth.SHA256, ""}, choice[string]{auth.SHA512, auth.SHA512},
			choice[string]{"pbkdf2_sha256", auth.PBKDF2}, choice[string]{auth.PBKDF2, auth.PBKDF2}),
			Meaning: "Salted hash function for new passwords: sha256, sha512 or pbkdf2_sha256. pbkdf2_sha256 is slow by design, which resists brute-force attacks."},
		{Flag: "track-auth-attempt-source", Default: "false", Value: boolean(&c.Auth.TrackSources),
			Meaning: "Also count login attempts by client address and user. The counts are at /api/auth/attempts/<node>/source."},
		{Flag: "handshakes-max", Default: "1000", Value: number(&c.Auth.MaxHandshakes, math.MaxInt32),
			Meaning: "Maximum number of connections that can be logging in at the same time. Additional connections wait. " +
				"While they wait, the node closes connections that are slow to log in."},
		{Flag: "handshakes-max-per-address", Value: orAny(&c.Auth.MaxHandshakesPerAddress),
			Meaning: "Maximum number of connections from one IP address that can be logging in or waiting to log in. Additional connections are refused. " +
				"With the PROXY protocol, the limit applies to the original client address. 0 means no limit. " +
				"The default is handshakes_max plus 12.5%. " +
				"This lets clients behind one load balancer reconnect together, and keeps a single address from locking out other clients."},
		{Keys: "proxy_protocol", Flag: "proxy-protocol", Default: "false", Value: oneOf(&c.Auth.Proxy.On, choice[bool]{"false", false}, choice[bool]{"true", true}),
			Meaning: "Require a PROXY protocol header (version 1 or 2) on AMQP connections, so that the node sees the original client address. " +
				"Connections without the header are refused."},
		{Flag: "proxy-sources", Value: parsed(&c.Auth.Proxy.Sources, "list", prefixes),
			Meaning: "Addresses or networks of the proxies that send a PROXY protocol header, such as 10.0.0.0/8,192.0.2.1. " +
				"Connections from other addresses are treated as direct clients (default: every address is a proxy)."},
	}
}

func certField(to *auth.CertField, more ...choice[auth.CertField]) *value[auth.CertField] {
	return oneOf(to, append([]choice[auth.CertField]{
		{"distinguished_name", auth.DistinguishedName}, {"common_name", auth.CommonName},
		{"subject_alternative_name", auth.SubjectAltName}, {"subject_alt_name", auth.SubjectAltName},
	}, more...)...)
}

func sanType(to *auth.SANType) *value[auth.SANType] {
	return oneOf(to, []choice[auth.SANType]{{"dns", auth.SANDNS}, {"email", auth.SANEmail}, {"uri", auth.SANURI}, {"ip", auth.SANIP}}...)
}

// validator parses the full or short name of a RabbitMQ credential validator module.
func validator(to *auth.Validator) *value[auth.Validator] {
	v := oneOf(to, choice[auth.Validator]{"accept_everything", auth.AcceptEverything},
		choice[auth.Validator]{"min_password_length", auth.MinPasswordLength}, choice[auth.Validator]{"password_regexp", auth.PasswordPattern})
	parse := v.parse
	v.parse = func(s string) (auth.Validator, error) {
		return parse(strings.TrimPrefix(s, "rabbit_credential_validator_"))
	}
	return v
}

// prefixes parses a list of networks and single addresses.
func prefixes(s string) (list []netip.Prefix, err error) {
	for _, item := range split(s) {
		if ip, err := netip.ParseAddr(item); err == nil {
			list = append(list, netip.PrefixFrom(ip, ip.BitLen()))
			continue
		}
		network, err := netip.ParsePrefix(item)
		if err != nil {
			return nil, fmt.Errorf("%q is not an IP address or a network such as 10.0.0.0/8", item)
		}
		list = append(list, network)
	}
	return list, nil
}

// parsed returns a setting value with a custom parser.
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

func depth(s string) (*int, error) {
	if s == "" {
		return nil, nil
	}
	n, err := strconv.Atoi(s)
	if err != nil {
		return nil, fmt.Errorf("%q is not a whole number", s)
	}
	return &n, nil
}

// verifyInFiles ends the description of each listener's setting for client certificates.
const verifyInFiles = "In a configuration file, use verify_none or verify_peer. verify_peer requires a certificate unless fail_if_no_peer_cert is false."

func clientCerts(to *tlsfiles.ClientCerts) *value[tlsfiles.ClientCerts] {
	return oneOf(to, choice[tlsfiles.ClientCerts]{"none", tlsfiles.NoClientCerts},
		choice[tlsfiles.ClientCerts]{"peer", tlsfiles.VerifyClientCerts}, choice[tlsfiles.ClientCerts]{"require", tlsfiles.RequireClientCerts})
}

// verify combines RabbitMQ's verify and fail_if_no_peer_cert options into one client certificate mode: none, peer or require. As in Erlang
// 26 and later, fail_if_no_peer_cert defaults to true with verify_peer. RabbitMQ does not start if it is true without verify_peer, or if it
// is misspelled, so those cases require a certificate too.
func verify(found []conf.Setting) string {
	how := "none"
	for _, s := range found { // the lines for verify come first
		switch {
		case demandsCertificate(s):
			return "require"
		case last(s.Key) != "verify":
			if how == "require" {
				how = "peer"
			}
		case s.Value == "verify_peer":
			how = "require"
		case s.Value != "verify_none":
			return s.Value // return the invalid value, so that the parser rejects it
		}
	}
	return how
}

// demandsCertificate reports whether a line sets fail_if_no_peer_cert to anything but false.
func demandsCertificate(line conf.Setting) bool {
	return last(line.Key) == "fail_if_no_peer_cert" && !slices.Contains([]string{"false", "no", "off", "0"}, strings.ToLower(line.Value))
}

// completeClientCerts records whether the AMQP listener's requirement for client certificates is only implied by verify_peer. It also warns
// about each listener that requires certificates although its verify option does not ask for them.
func (s *Settings) completeClientCerts(lines []conf.Setting) {
	for _, row := range s.table {
		found := row.found(lines)
		if !slices.ContainsFunc(found, func(l conf.Setting) bool { return l.Key == row.setAs }) || row.Value.String() != "require" {
			continue
		}
		i := slices.IndexFunc(found, demandsCertificate)
		verifies := slices.ContainsFunc(found, func(l conf.Setting) bool { return l.Value == "verify_peer" })
		switch {
		case i < 0 && row.Flag == "tls-verify":
			s.Node.ClientCertsImplied = verifies
		case i >= 0 && !verifies:
			s.warn("%s in %s requires client certificates, although verify is not verify_peer; "+
				"set verify to verify_peer, or set fail_if_no_peer_cert to false to accept clients without one", found[i].Key, found[i].Place())
		}
	}
}
