package amqpclient

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"net/netip"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"unicode"
)

var errURIFormat = errors.New("the format is amqp://USER:PASSWORD@HOST:PORT/VHOST; percent-encode special characters such as @ / ? # and %")

// uriParser parses one URI. It splits the text itself, because net/url refuses characters in passwords and hosts that RabbitMQ accepts.
// Its errors and warnings quote nothing that could be part of a password.
type uriParser struct {
	client      bool // the URI is for a command-line tool; see ParseClientURI
	defaultHost string
	basicOnly   bool

	URI
}

// ParseURI parses a URI in RabbitMQ's format. Its errors quote no part of s that could belong to a password.
func ParseURI(s string) (URI, error) { return new(uriParser).parse(s) }

// ParseClientURI parses a URI for a command-line tool. Unlike in ParseURI, a missing host means defaultHost, the virtual host may contain
// slashes, and the heartbeat has no default. With basicOnly, all parameters except heartbeat, connection_timeout, channel_max and
// auth_mechanism are ignored with a warning.
func ParseClientURI(s, defaultHost string, basicOnly bool) (URI, error) {
	return (&uriParser{client: true, defaultHost: defaultHost, basicOnly: basicOnly}).parse(s)
}

var secondURI = regexp.MustCompile(`(?i)://.*[,;\s]["']?amqps?://`)

// ExplainURIList takes the error from parsing s, a URI in a JSON definition. It returns a clearer error if s holds several URIs.
func ExplainURIList(s string, err error) error {
	if len(s) <= uriBytesMax && secondURI.MatchString(s) {
		return errors.New(`one string holds several URIs; use a JSON list, such as ["amqp://host1", "amqp://host2"]`)
	}
	return err
}

func (p *uriParser) parse(s string) (URI, error) {
	if err := p.parseParts(s); err != nil {
		return URI{}, fmt.Errorf("invalid AMQP URI: %w", err)
	}
	return p.URI, nil
}

func (p *uriParser) parseParts(s string) error {
	if len(s) > uriBytesMax {
		return fmt.Errorf("it is longer than %d bytes", uriBytesMax)
	}
	scheme, rest, ok := strings.Cut(s, "://")
	scheme = strings.ToLower(scheme)
	if !ok || (scheme != "amqp" && scheme != "amqps") {
		return errors.New("it must start with amqp:// or amqps://")
	}
	p.secure = scheme == "amqps"
	if !p.client {
		p.heartbeat = defaultHeartbeat
	}
	beforeFragment, fragment, hasFragment := strings.Cut(rest, "#")
	beforeQuery, query, _ := strings.Cut(beforeFragment, "?")
	authority, path, _ := strings.Cut(beforeQuery, "/")
	at := strings.LastIndex(authority, "@")
	if strings.ContainsFunc(rest[at+1:], isASCIIControl) {
		return errors.New("it contains a line break or another control character")
	}
	if err := cmp.Or(p.parseHost(authority[at+1:]), p.parseCredentials(authority[:max(at, 0)]), p.parseVHost(path)); err != nil {
		return err
	}
	if strings.Contains(path+fragment, "@") || hasAtSignInUnknownParameter(query) {
		p.checkAmbiguity(rest[:strings.LastIndex(rest, "@")], at >= 0)
	}
	if fragment != "" {
		p.warn("the text after # is ignored; if the # belongs to a name or a password, write it as %23")
	}
	_, err := url.Parse(s)
	if err != nil || hasFragment || strings.Contains(path+query, "@") || (p.Local() && query != "") {
		p.newSyntax = true
	}
	return p.parseQuery(query)
}

func isASCIIControl(r rune) bool { return r <= unicode.MaxASCII && unicode.IsControl(r) }

func (p *uriParser) warn(warning string) {
	p.warnings += warning + "\n"
	p.newSyntax = true
}

func (p *uriParser) parseHost(hostPort string) (err error) {
	host, port, _ := strings.Cut(hostPort, ":")
	if inner, bracketed := strings.CutPrefix(hostPort, "["); bracketed {
		var closed bool
		host, port, closed = strings.Cut(inner, "]")
		if !closed || host == "" || (port != "" && port[0] != ':') {
			return errURIFormat
		}
		port = strings.TrimPrefix(port, ":")
	} else if strings.Contains(port, ":") {
		return fmt.Errorf("an IPv6 address must be in brackets; %w", errURIFormat)
	}
	p.host, err = url.PathUnescape(host)
	delimiters := "/?#@["
	if strings.Contains(p.host, ":") {
		delimiters += "]"
	}
	if err != nil || strings.Contains(host, " ") || strings.ContainsAny(p.host, delimiters) || strings.ContainsFunc(p.host, isASCIIControl) {
		return errURIFormat
	}
	p.host, p.port = cmp.Or(p.host, p.defaultHost), port
	n, err := strconv.ParseUint(cmp.Or(port, "1"), 10, 16)
	switch {
	case errors.Is(err, strconv.ErrSyntax):
		return errURIFormat
	case err != nil || n == 0:
		return errors.New("the port must be between 1 and 65535")
	case p.Local() && (port != "" || p.secure):
		return errors.New("a port and amqps need a host")
	}
	return nil
}

// parseCredentials must run after parseHost.
func (p *uriParser) parseCredentials(userinfo string) error {
	escapedUser, escapedPassword, hasPassword := strings.Cut(userinfo, ":")
	user, userErr := url.PathUnescape(escapedUser)
	password, passwordErr := url.PathUnescape(escapedPassword)
	if userErr != nil || passwordErr != nil {
		return errURIFormat
	}
	if p.Local() && user == "" && hasPassword {
		// An empty user would mean the internal identity, which checks no password. Use the same default as with a host.
		p.newSyntax, hasPassword = true, password != ""
		if hasPassword {
			user = "guest"
		}
	}
	p.user = user
	if hasPassword {
		p.password = &password
	}
	return nil
}

func (p *uriParser) parseVHost(path string) (err error) {
	p.vhost, err = url.PathUnescape(path)
	switch {
	case err != nil:
		return errURIFormat
	case strings.Contains(path, "/") && !p.client:
		return errors.New("write a / in the name of the virtual host as %2F, and percent-encode the password")
	case len(p.vhost) > math.MaxUint8:
		return errors.New("the name of the virtual host is longer than 255 bytes")
	}
	p.path = (&url.URL{Path: "/" + p.vhost, RawPath: "/" + path}).EscapedPath()
	if strings.Count(p.path, "/") > 1 {
		p.path = ""
	}
	return nil
}

// checkAmbiguity handles an @ after the host, given the text before that @. The URI amqp://ann:12/x@host validly names the host ann and the
// virtual host x@host, but its author probably meant the password 12/x. Such a URI is used as written and is never shown. The second
// reading is ruled out if it has no password, or if the host is unmistakable.
func (p *uriParser) checkAmbiguity(before string, hasUserinfo bool) {
	_, err := netip.ParseAddr(p.host)
	unmistakable := err == nil || (p.host == "localhost" && strings.Contains(before, "localhost")) || (hasUserinfo && p.port != "")
	if strings.Contains(before, ":") && !unmistakable {
		p.ambiguous = true
		p.warn("the URI has an @ after its host, so it is hidden in case that @ ends a password; write such an @ as %40, " +
			"and percent-encode / ? and # in the password")
	}
}
