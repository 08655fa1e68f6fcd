package management

import (
	"crypto/tls"
	"strings"
)

// protocolName returns Erlang's name for a TLS version, such as tlsv1.3.
func protocolName(version uint16) string {
	return strings.Replace(tls.VersionName(version), "TLS ", "tlsv", 1)
}

// SuiteParts splits a cipher suite into the parts that Erlang reports and that operators filter by.
func SuiteParts(id uint16) (exchange, cipher, hash string) {
	name := strings.ToLower(strings.TrimPrefix(tls.CipherSuiteName(id), "TLS_"))
	exchange, rest, old := strings.Cut(name, "_with_")
	if !old { // TLS 1.3 suites do not specify the key exchange
		exchange, rest = "any", name
	}
	end := max(0, strings.LastIndexByte(rest, '_'))
	cipher, hash = rest[:end], strings.TrimPrefix(rest[end:], "_")
	if strings.HasSuffix(cipher, "_gcm") || strings.HasSuffix(cipher, "_poly1305") {
		hash = "aead" // the cipher authenticates the data itself
	}
	return exchange, cipher, hash
}
