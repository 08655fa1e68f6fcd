package config

import (
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/tlsfiles"
)

// overHTTPS returns the TLS settings of an HTTP listener. keyPrefixes are in order of precedence, and flag is
// the prefix of the flag names.
func overHTTPS(flag, listener string, f *tlsfiles.Files, keyPrefixes ...string) []Setting {
	keys := func(names ...string) string { return keysUnder(keyPrefixes, names...) }
	return []Setting{
		{Keys: keys("certfile"), Flag: flag + "-cert", Value: text(&f.Cert),
			Meaning: "PEM file with the server certificate of the " + listener + " (default: the AMQP certificate in ssl_options.certfile)."},
		{Keys: keys("keyfile"), Flag: flag + "-key", Value: text(&f.Key), Meaning: "PEM file with the private key of the " + listener + "."},
		{Keys: keys("password"), Flag: flag + "-key-password", Secret: true, Value: text(&f.Password),
			Meaning: "Password of the private key of the " + listener + ", if the key is encrypted."},
		{Keys: keys("cacertfile"), Flag: flag + "-ca", Value: text(&f.CA),
			Meaning: "PEM file with the CA certificates that verify client certificates on the " + listener + ", and complete its own chain."},
		{Keys: keys("verify", "fail_if_no_peer_cert"), Flag: flag + "-verify", Default: "none", Read: verify, Value: clientCerts(&f.ClientCerts),
			Meaning: "Verification of client certificates on the " + listener + ": none, peer (verify a certificate if the client presents one) or require. " +
				verifyInFiles},
		{Keys: keyPrefixes[0] + ".check_key_usage", Default: "true", Value: negated(&f.AnyKeyUsage),
			Meaning: "Refuse a client certificate on the " + listener + " whose key usage does not allow client authentication."},
		partialChain(keyPrefixes[0], &f.PartialChain),
		crlCheck(&f.Revocation, keyPrefixes...), crlSources(&f.Revocation, keyPrefixes...),
		{Keys: keys("depth"), Flag: flag + "-depth", Value: parsed(&f.Depth, "number", depth),
			Meaning: "Maximum number of intermediate CA certificates in a client's chain on the " + listener + " (default: 10)."},
		{Keys: keys("versions.$"), Flag: flag + "-versions", Read: items, Value: versions(&f.Versions),
			Meaning: "TLS versions that the " + listener + " accepts (default: tlsv1.2,tlsv1.3)."},
		{Keys: keys("ciphers.$"), Flag: flag + "-ciphers", Read: items, Value: ciphers(&f.Ciphers),
			Meaning: "Cipher suites that the " + listener + " accepts, by their OpenSSL names " + defaultCiphers},
	}
}

// keysUnder returns the keys of the named options under each prefix, for Setting.Keys.
func keysUnder(prefixes []string, names ...string) string {
	var all []string
	for _, name := range names {
		for _, prefix := range prefixes {
			all = append(all, prefix+"."+name)
		}
	}
	return strings.Join(all, " ")
}

func partialChain(prefix string, to *bool) Setting {
	return Setting{Keys: prefix + ".allow_partial_chain", Default: "false", Value: boolean(to),
		Meaning: "Trust every certificate in " + prefix + ".cacertfile, including an intermediate CA without its root and a self-signed peer."}
}

func expiryWarning(to *time.Duration) Setting {
	return Setting{Flag: "certificate-expiry-warning", Default: "28d",
		Value:   positiveDuration(to, 24*time.Hour),
		Meaning: "How long before its expiry a certificate in use becomes a finding of doctor and raises an alert. A number without a unit is in days."}
}

// defaultCiphers ends the description of each setting for cipher suites.
const defaultCiphers = "(default: all of TLS 1.3, and ECDHE with AES-GCM or ChaCha20-Poly1305)."

func versions(to *tlsfiles.Versions) *value[tlsfiles.Versions] {
	return parsed(to, "list", func(s string) (tlsfiles.Versions, error) { return tlsfiles.ParseVersions(split(s)) })
}

func ciphers(to *[]uint16) *value[[]uint16] {
	return parsed(to, "list", func(s string) ([]uint16, error) { return tlsfiles.ParseCiphers(split(s)) })
}
