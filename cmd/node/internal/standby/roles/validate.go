package roles

import (
	"crypto/x509"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/internal/standby"
)

// The limits of what a pair stores in the meta group.
const (
	maxURLs       = 32
	maxLocalUsers = 64
	maxTextBytes  = 1024 // a URL, a name or a password
	maxCertBytes  = 64 << 10
	maxSeconds    = 366 * 24 * 3600
)

// validate checks an offer. The standby does so before it sends one, and the primary before it accepts one.
func (o *offer) validate() error {
	tooLong := func(text string) bool { return len(text) > maxTextBytes }
	if err := checkURLs("the primary", o.PrimaryURLs, o.AllowPlaintext); err != nil {
		return err
	}
	if err := checkURLs("the standby (--own-url)", o.URLs, o.AllowPlaintext); err != nil {
		return err
	}
	texts := slices.Concat([]string{o.User, o.Password, o.Name, o.Standby.ClusterID}, o.LocalUsers, o.NewPairUsers)
	switch {
	case o.User == "" || o.Password == "":
		return standby.Invalid("a user and a password are required; create a user with the tag %q on the primary", standby.Tag)
	case strings.Contains(o.User, ":"):
		return standby.Invalid("a user name with a colon cannot log in over HTTP; create another user with the tag %q", standby.Tag)
	case slices.ContainsFunc(texts, tooLong):
		return standby.Invalid("a name or the password exceeds %d bytes; use a shorter one", maxTextBytes)
	case max(len(o.LocalUsers), len(o.NewPairUsers)) > maxLocalUsers:
		return standby.Invalid("a pair can have at most %d local users; check that both clusters run the same release", maxLocalUsers)
	case o.MaxLag < 0:
		return standby.Invalid("the maximum lag must not be negative; use 0 for no limit")
	}
	return checkCert("the standby", o.CACert)
}

func checkURLs(of string, urls []string, allowPlaintext bool) error {
	if len(urls) == 0 || len(urls) > maxURLs {
		return standby.Invalid("give 1 to %d management URLs of %s, such as https://host:15671", maxURLs, of)
	}
	for _, text := range urls {
		u, err := url.Parse(text)
		switch { // a URL is quoted only once it is known to have no password
		case strings.Contains(text, "@"):
			return standby.Invalid("a URL of %s contains credentials; give the user and the password separately", of)
		case err != nil || len(text) > maxTextBytes || (u.Scheme != "https" && u.Scheme != "http") || u.Hostname() == "" ||
			strings.ContainsAny(text, "?#"):
			return standby.Invalid("a URL of %s is not valid; use the form https://host:port, with an optional path prefix", of)
		case u.Scheme == "http" && !allowPlaintext && !isLoopback(u.Hostname()):
			return standby.Invalid("the URL %s of %s would send the password and all messages unencrypted; "+
				"use https, or --allow-plaintext on a trusted network", text, of)
		}
	}
	return nil
}

func isLoopback(host string) bool {
	ip, err := netip.ParseAddr(host)
	return strings.EqualFold(host, "localhost") || (err == nil && ip.IsLoopback())
}

func checkCert(of, pem string) error {
	switch {
	case len(pem) > maxCertBytes:
		return standby.Invalid("the CA certificate of %s exceeds %d bytes; give only the authority that signed its certificates",
			of, maxCertBytes)
	case strings.Contains(pem, "PRIVATE KEY"):
		return standby.Invalid("the CA certificate of %s contains a private key; give only the certificate", of)
	case pem != "" && !x509.NewCertPool().AppendCertsFromPEM([]byte(pem)):
		return standby.Invalid("the CA certificate of %s is not valid; give a certificate in PEM format", of)
	}
	return nil
}

func duration(field string, seconds float64) (time.Duration, error) {
	if !(seconds >= 0 && seconds <= maxSeconds) {
		return 0, standby.Invalid("%s is %v; give a number from 0 to %d", field, seconds, maxSeconds)
	}
	return time.Duration(seconds * float64(time.Second)), nil
}

// maxLagOf raises a limit that a healthy pair would exceed to the minimum. Release 0.4.0 accepts such limits, so scripts may have them.
func maxLagOf(seconds float64) (time.Duration, error) {
	maxLag, err := duration("max_lag_seconds", seconds)
	if err == nil && seconds > 0 {
		maxLag = max(maxLag, standby.MinMaxLag)
	}
	return maxLag, err
}

// clip shortens a cluster's name, which is only displayed.
func clip(name string) string { return strings.ToValidUTF8(name[:min(len(name), maxTextBytes)], "") }
