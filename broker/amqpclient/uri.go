package amqpclient

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"net"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/wire"
)

const (
	uriBytesMax           = 16 << 10
	defaultHeartbeat      = 10 * time.Second
	defaultConnectTimeout = 60 * time.Second
	defaultFrameMax       = 128 << 10
)

// URI is a parsed amqp or amqps URI. When printed, logged or marshaled, it shows only the scheme, host, port and virtual host.
type URI struct {
	secure     bool
	host, port string // "" if not given
	vhost      string // "" if not given
	path       string // the vhost as written, for printing; tools expect the reported URI to match the configured one
	user       string
	// Secrets are stored as pointers to keep them out of logs. When a URI is in an unexported struct field, fmt bypasses URI.Format and
	// prints the raw fields, but it prints a pointer only as an address.
	password *string // nil if not given

	heartbeat      time.Duration // 0: the server's choice
	connectTimeout time.Duration
	frameMax       uint32 // 0: the server's choice
	channelMax     uint16 // 0: the server's choice
	mechanisms     string // SASL mechanisms in order of preference, separated by spaces
	tls            tlsOptions
	amqp10         uriOptions10
}

// ParseURI parses a URI in RabbitMQ's format. Its errors quote no part of s, because any part of a malformed URI may
// be a password.
func ParseURI(s string) (URI, error) {
	u, err := parseURI(s, false)
	if err != nil {
		return URI{}, fmt.Errorf("invalid AMQP URI: %w", err)
	}
	return u, nil
}

func parseURI(s string, amqp10 bool) (u URI, err error) {
	if len(s) > uriBytesMax {
		return u, fmt.Errorf("it is longer than %d bytes", uriBytesMax)
	}
	scheme, rest, ok := strings.Cut(s, "://")
	if scheme = strings.ToLower(scheme); !ok || (scheme != "amqp" && scheme != "amqps") {
		return u, errors.New("it must start with amqp:// or amqps://")
	}
	// Reject an @ after the first / or ?. It means the password has an unescaped / or ?, so part of the password would parse as the vhost.
	end := strings.IndexAny(rest, "/?")
	parsed, err := url.Parse(s)
	if err != nil || strings.Contains(s, "#") || (end >= 0 && strings.Contains(rest[end:], "@")) {
		return u, errors.New("the format is amqp://USER:PASSWORD@HOST:PORT/VHOST; percent-encode special characters such as @ / ? # and %")
	}
	u = URI{
		secure: scheme == "amqps", host: parsed.Hostname(), port: parsed.Port(), user: parsed.User.Username(),
		vhost: strings.TrimPrefix(parsed.Path, "/"), path: parsed.EscapedPath(), heartbeat: defaultHeartbeat, connectTimeout: defaultConnectTimeout,
	}
	u.amqp10.enabled = amqp10
	if password, ok := parsed.User.Password(); ok {
		u.password = &password
	}
	port, err := strconv.ParseUint(cmp.Or(u.port, "1"), 10, 16)
	switch {
	case err != nil || port == 0:
		return u, errors.New("the port must be between 1 and 65535")
	case strings.Contains(u.host, ":") && !strings.HasPrefix(parsed.Host, "["):
		return u, errors.New("an IPv6 address must be in brackets")
	case u.Local() && (u.port != "" || u.secure || parsed.RawQuery != ""):
		return u, errors.New("a port, amqps and query parameters need a host")
	case u.Local() && u.user == "" && u.password != nil:
		return u, errors.New("a password needs a user")
	case strings.Count(cmp.Or(parsed.RawPath, parsed.EscapedPath()), "/") > 1:
		return u, errors.New("write a / in the name of the virtual host as %2F")
	case len(u.vhost) > math.MaxUint8:
		return u, errors.New("the name of the virtual host is longer than 255 bytes")
	}
	err = u.parseQuery(parsed.RawQuery)
	return u, err
}

func (u *URI) parseQuery(query string) error {
	set := u.setParameter
	if u.amqp10.enabled {
		set = u.setParameter10
	}
	for pair := range strings.SplitSeq(query, "&") {
		if pair == "" {
			continue
		}
		key, escaped, _ := strings.Cut(pair, "=")
		value, err := url.PathUnescape(escaped) // not QueryUnescape, because a + does not stand for a space in RabbitMQ's URIs
		if err != nil {
			return errors.New("a query parameter has an invalid percent-encoding")
		}
		if err := set(key, value); err != nil {
			return err
		}
	}
	return u.tls.validate(u.secure)
}

func (u *URI) setParameter(key, value string) (err error) {
	var n uint64
	switch key {
	case "heartbeat":
		n, err = parseNumber(key, value, 0, math.MaxUint16)
		u.heartbeat = time.Duration(n) * time.Second
	case "connection_timeout":
		n, err = parseNumber(key, value, 1, math.MaxUint32)
		u.connectTimeout = time.Duration(n) * time.Millisecond
	case "channel_max":
		n, err = parseNumber(key, value, 0, math.MaxUint16)
		u.channelMax = uint16(n)
	case "frame_max":
		if value != "0" {
			n, err = parseNumber(key, value, wire.FrameMinSize, math.MaxUint32)
		}
		u.frameMax = uint32(n)
	case "auth_mechanism":
		mechanism := strings.ToUpper(value)
		if mechanism != plain && mechanism != amqPlain && mechanism != external {
			return errors.New("auth_mechanism must be plain, amqplain or external")
		}
		u.mechanisms += mechanism + " "
	default:
		return u.tls.setParameter(key, value)
	}
	return err
}

func parseNumber(key, value string, low, high uint64) (uint64, error) {
	n, err := strconv.ParseUint(value, 10, 64)
	if err != nil || n < low || n > high {
		return 0, fmt.Errorf("%s must be an integer between %d and %d", key, low, high)
	}
	return n, nil
}

// Redact returns a form of s that is safe to show, even if s is not a valid URI.
func Redact(s string) string {
	u, err := parseURI(s, true) // accepts the parameters of both protocols
	if err != nil {
		return "(invalid URI)"
	}
	return u.String()
}

// Local reports whether the URI has no host. Such a URI refers to the local cluster.
func (u URI) Local() bool { return u.host == "" }

// VHost returns the URI's virtual host. The default is "/".
func (u URI) VHost() string { return cmp.Or(u.vhost, "/") }

// User returns the URI's user name, or "".
func (u URI) User() string { return u.user }

// WithVHost returns u with another virtual host.
func (u URI) WithVHost(vhost string) URI {
	u.vhost, u.path = vhost, ""
	return u
}

// WithDefaultVHost returns u with the given virtual host, unless u already specifies a virtual host.
func (u URI) WithDefaultVHost(vhost string) URI { return u.WithVHost(cmp.Or(u.vhost, vhost)) }

// WithCredentials returns u with another user and password.
func (u URI) WithCredentials(user, password string) URI {
	u.user, u.password = user, &password
	return u
}

// address returns the host and port to dial.
func (u URI) address() string {
	if u.secure {
		return net.JoinHostPort(u.host, cmp.Or(u.port, "5671"))
	}
	return net.JoinHostPort(u.host, cmp.Or(u.port, "5672"))
}

// String returns the URI without credentials and query.
func (u URI) String() string {
	s, host := "amqp://", u.host
	if u.secure {
		s = "amqps://"
	}
	if strings.Contains(host, ":") {
		host = "[" + host + "]"
	}
	s += strings.ReplaceAll(host, "%", "%25")
	if u.port != "" {
		s += ":" + u.port
	}
	if u.vhost != "" {
		s += cmp.Or(u.path, "/"+strings.ReplaceAll(url.PathEscape(u.vhost), "@", "%40"))
	}
	return s
}

// Format prints u.String() for every verb, including %#v.
func (u URI) Format(f fmt.State, verb rune) {
	if verb == 'q' {
		io.WriteString(f, strconv.Quote(u.String()))
		return
	}
	io.WriteString(f, u.String())
}

// LogValue returns u.String().
func (u URI) LogValue() slog.Value { return slog.StringValue(u.String()) }

// MarshalText returns u.String().
func (u URI) MarshalText() ([]byte, error) { return []byte(u.String()), nil }
