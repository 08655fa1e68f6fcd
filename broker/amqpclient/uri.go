package amqpclient

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/url"
	"strconv"
	"strings"
	"time"
)

const (
	uriBytesMax           = 16 << 10
	defaultHeartbeat      = 10 * time.Second
	defaultConnectTimeout = 60 * time.Second
	defaultFrameMax       = 128 << 10

	hidden = "(hidden)" // replaces a part of an ambiguous URI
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
	connectTimeout time.Duration // 0: the default
	frameMax       uint32        // 0: the server's choice
	channelMax     uint16        // 0: the server's choice
	mechanisms     string        // SASL mechanisms in order of preference, separated by spaces
	tls            tlsOptions
	amqp10         uriOptions10

	warnings  string // one per line, which keeps URI comparable
	ambiguous bool   // the host, the port or the vhost may be part of a password
	newSyntax bool   // releases before level 4 refuse the URI
}

// Redact returns a form of s that is safe to show, even if s is not a valid URI.
func Redact(s string) string {
	u, err := ParseURI10(s) // accepts the parameters of both protocols
	if err != nil {
		u, err = ParseURI(s) // ignores hostname, which conflicts with a virtual host only in AMQP 1.0
	}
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

// HasPassword reports whether the URI has a password, which may be empty.
func (u URI) HasPassword() bool { return u.password != nil }

// Secure reports whether the scheme is amqps.
func (u URI) Secure() bool { return u.secure }

// ConnectTimeout returns the parameter connection_timeout, or 0 if it is not set.
func (u URI) ConnectTimeout() time.Duration { return u.connectTimeout }

// Login returns the URI's credentials, virtual host and connection limits. A missing user or password is empty.
func (u URI) Login() Login {
	return Login{
		User: u.user, Password: *cmp.Or(u.password, new("")), VHost: u.VHost(),
		Mechanisms: u.mechanisms, Heartbeat: u.heartbeat, FrameMax: u.frameMax, ChannelMax: u.channelMax,
	}
}

// Warnings describes the parts of the URI that were ignored or adjusted. The texts contain no secrets.
func (u URI) Warnings() []string {
	return strings.FieldsFunc(u.warnings, func(r rune) bool { return r == '\n' })
}

// Ambiguous reports whether the host, the port or the virtual host may be part of a password that was not percent-encoded. These parts must
// then not be shown.
func (u URI) Ambiguous() bool { return u.ambiguous }

// NewSyntax reports whether releases before cluster level 4 refuse the URI.
func (u URI) NewSyntax() bool { return u.newSyntax }

// SameTarget reports whether both URIs have the same scheme, host, port and virtual host.
func (u URI) SameTarget(other URI) bool {
	return u.secure == other.secure && u.address() == other.address() && u.VHost() == other.VHost()
}

// WithoutHost returns a URI for the local cluster with u's credentials and virtual host.
func (u URI) WithoutHost() URI {
	local := URI{vhost: u.vhost, path: u.path, user: u.user, password: u.password, heartbeat: defaultHeartbeat, ambiguous: u.ambiguous}
	if u.password != nil {
		local.user = cmp.Or(u.user, "guest")
	}
	return local
}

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

// Address returns the host and port for display.
func (u URI) Address() string {
	if u.ambiguous {
		return hidden
	}
	return u.address()
}

// hideIn returns err without the parts of an ambiguous URI that network errors and a broker's refusals quote.
func (u URI) hideIn(err error) error {
	if !u.ambiguous {
		return err
	}
	text := err.Error()
	if lookup, ok := errors.AsType[*net.DNSError](err); ok {
		text = "cannot resolve the host: " + lookup.Err
	} else if op, ok := errors.AsType[*net.OpError](err); ok {
		text = op.Err.Error()
	} else if u.vhost != "" {
		text = strings.ReplaceAll(text, u.vhost, hidden)
	}
	return &rewordedError{text, err}
}

// rewordedError replaces the text of an error, and keeps its identity for errors.Is and errors.As.
type rewordedError struct {
	text  string
	cause error
}

func (e *rewordedError) Error() string { return e.text }
func (e *rewordedError) Unwrap() error { return e.cause }

// address returns the host and port to dial.
func (u URI) address() string {
	if u.secure {
		return net.JoinHostPort(u.host, cmp.Or(u.port, "5671"))
	}
	return net.JoinHostPort(u.host, cmp.Or(u.port, "5672"))
}

// String returns the URI without credentials and query. It returns only the scheme of an ambiguous URI.
func (u URI) String() string {
	s, host := "amqp://", u.host
	if u.secure {
		s = "amqps://"
	}
	if u.ambiguous {
		return s + hidden
	}
	if strings.Contains(host, ":") {
		host = "[" + host + "]"
	}
	s += strings.NewReplacer("%", "%25", " ", "%20").Replace(host)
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

// Endpoint returns the host and the port as they were written. Each is "" if it was not given.
func (u URI) Endpoint() (host, port string) { return u.host, u.port }

// WithEndpoint returns u for another listener.
func (u URI) WithEndpoint(host, port string, secure bool) URI {
	u.host, u.port, u.secure = host, port, secure
	return u
}
