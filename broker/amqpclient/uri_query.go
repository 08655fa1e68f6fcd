package amqpclient

import (
	"errors"
	"fmt"
	"math"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/broker/wire10"
	"github.com/warrenmq/warren/internal/broker/typed"
)

var (
	basicParameters  = []string{"heartbeat", "connection_timeout", "channel_max", "auth_mechanism"}
	amqp10Parameters = []string{"hostname", "container_id", "idle_time_out", "max_frame_size", "sasl"}
	tlsParameters    = []string{
		"cacertfile", "certfile", "keyfile", "password", "verify", "server_name_indication", "depth", "fail_if_no_peer_cert",
		"customize_hostname_check", "versions",
	}
	// authorityParameters belong before the query. RabbitMQ refuses them too.
	authorityParameters = []string{"username", "host", "port", "virtual_host"}

	plainName    = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_.-]{0,63}$`)
	securityName = regexp.MustCompile(`tls|ssl|cert|verif|cipher|crl|^sni|servername|hostnamecheck|keyfile|keystore|^key$|^ca(file|path)?$|trust|` +
		`secure|encrypt|authmech|passw|passphrase`)
)

// parameter is one element of a URI's query.
type parameter struct {
	key, value string
	hasValue   bool
	label      string // names the parameter in a message, by its position if the key could be part of a password
}

func isKnownParameter(key string) bool {
	return key == "frame_max" || slices.Contains(basicParameters, key) || slices.Contains(amqp10Parameters, key) || slices.Contains(tlsParameters, key)
}

func hasAtSignInUnknownParameter(query string) bool {
	return slices.ContainsFunc(strings.Split(query, "&"), func(pair string) bool {
		key, _, _ := strings.Cut(pair, "=")
		return strings.Contains(pair, "@") && !isKnownParameter(key)
	})
}

func (p *uriParser) parseQuery(query string) error {
	afterPassword := false // an unescaped & in the key's password turns the rest of it into parameters
	for i, pair := range strings.Split(query, "&") {
		if pair == "" {
			continue
		}
		key, escaped, hasValue := strings.Cut(pair, "=")
		q := parameter{key: key, hasValue: hasValue, label: fmt.Sprintf("URI parameter number %d", i+1)}
		if isKnownParameter(key) {
			afterPassword = key == "password"
		}
		if isKnownParameter(key) || (plainName.MatchString(key) && !afterPassword && !p.ambiguous) {
			q.label = fmt.Sprintf("the URI parameter %q", key)
		}
		var err error
		q.value, err = url.PathUnescape(escaped) // not QueryUnescape, because a + does not stand for a space in RabbitMQ's URIs
		if err != nil && isKnownParameter(key) {
			return fmt.Errorf("%s has an invalid percent-encoding", q.label)
		}
		if err := p.apply(q); err != nil {
			return err
		}
	}
	if p.tls.certFile == "" && (p.tls.keyFile != "" || p.tls.keyPassword != nil) {
		p.warn("ignoring the URI parameters keyfile and password: they need certfile")
	}
	return nil
}

func (p *uriParser) ignore(q parameter, reason string) { p.warn("ignoring " + q.label + ": " + reason) }

// apply applies a parameter, ignores it with a warning, or refuses it if ignoring it would weaken the connection's security.
func (p *uriParser) apply(q parameter) error {
	only10, isTLS := slices.Contains(amqp10Parameters, q.key), slices.Contains(tlsParameters, q.key)
	switch {
	case p.basicOnly && !slices.Contains(basicParameters, q.key):
		p.ignore(q, "for TLS, use --cacert and the related flags")
	case slices.Contains(authorityParameters, q.key):
		return fmt.Errorf("%s cannot be set in the query; %w", q.label, errURIFormat)
	case p.Local() && p.amqp10.enabled && q.key == "hostname":
		return errors.New("the parameter hostname needs a host; use amqp:///VHOST")
	case p.Local():
		p.ignore(q, "a URI without a host uses no network connection")
	case isTLS && p.secure:
		p.newSyntax = p.newSyntax || q.key == "versions" || q.key == "customize_hostname_check"
		return p.setTLSParameter(q)
	case !p.secure && (isTLS || concernsSecurity(q)) && slices.Contains([]string{"false", "disable", "verify_none"}, q.value):
		p.ignore(q, "the scheme amqp uses no TLS")
	case isTLS:
		return fmt.Errorf("%s needs the scheme amqps, because amqp is not encrypted", q.label)
	case only10 && !p.amqp10.enabled && q.key == "sasl" && q.value != "plain":
		return errors.New("the parameter sasl is only for AMQP 1.0; use auth_mechanism")
	case only10 && !p.amqp10.enabled:
		p.ignore(q, "it is only for AMQP 1.0")
	case isKnownParameter(q.key):
		return p.setConnectionParameter(q)
	case concernsSecurity(q):
		return fmt.Errorf("%s is not supported, and ignoring it could weaken security; the supported security parameters are auth_mechanism, %s",
			q.label, strings.Join(tlsParameters, ", "))
	default:
		p.ignore(q, "it is unknown")
	}
	return nil
}

// concernsSecurity reports whether an unknown parameter looks like a TLS or login option, or like a misspelling of one.
func concernsSecurity(q parameter) bool {
	if isKnownParameter(q.key) {
		return false
	}
	letters := strings.NewReplacer("_", "", "-", "", ".", "").Replace(strings.ToLower(q.key))
	misspelled := q.key != "version" && typed.Nearest(q.key, slices.Concat(tlsParameters, []string{"auth_mechanism"})) != ""
	return misspelled || securityName.MatchString(letters) || q.value == "verify_peer"
}

func (p *uriParser) setConnectionParameter(q parameter) error {
	switch q.key {
	case "hostname":
		p.amqp10.hostname = q.value
	case "container_id":
		p.amqp10.containerID = q.value
	case "sasl":
		mechanism, ok := map[string]string{"anon": anonymous, "plain": plain, "external": external}[q.value]
		if !ok {
			return errors.New("sasl must be anon, plain or external")
		}
		p.mechanisms += mechanism + " "
	case "auth_mechanism":
		name, qualified := strings.CutPrefix(q.value, "amqp_auth_mechanisms:") // RabbitMQ also takes MODULE:FUNCTION
		mechanism := strings.ToUpper(name)
		if mechanism != plain && mechanism != amqPlain && mechanism != external {
			return errors.New("auth_mechanism must be plain, amqplain or external")
		}
		p.mechanisms += mechanism + " "
		p.newSyntax = p.newSyntax || qualified
	default:
		return p.setLimit(q)
	}
	return nil
}

func (p *uriParser) setLimit(q parameter) error {
	if !q.hasValue {
		p.ignore(q, "it has no value")
		return nil
	}
	n, err := p.integer(q)
	if err != nil {
		return err
	}
	switch q.key {
	case "heartbeat":
		p.heartbeat = time.Duration(p.clamp(q, n, 0, math.MaxUint16)) * time.Second
	case "idle_time_out":
		p.heartbeat = time.Duration(p.clamp(q, n, 0, math.MaxUint32)) * time.Millisecond
	case "connection_timeout":
		p.connectTimeout = time.Duration(p.clamp(q, n, 0, math.MaxUint32)) * time.Millisecond
		if n == 0 {
			p.ignore(q, "0 means the default")
		}
	case "channel_max":
		p.channelMax = uint16(p.clamp(q, n, 0, math.MaxUint16))
	case "frame_max":
		if n > 0 {
			n = p.clamp(q, n, wire.FrameMinSize, math.MaxUint32)
		}
		p.frameMax = uint32(n)
	case "max_frame_size":
		p.frameMax = uint32(p.clamp(q, n, wire10.MinMaxFrameSize, math.MaxUint32))
	}
	return nil
}

func (p *uriParser) integer(q parameter) (int64, error) {
	n, err := typed.Integer(q.value)
	if err != nil || n < 0 {
		return 0, fmt.Errorf("%s must be an integer of at least 0", q.key)
	}
	p.newSyntax = p.newSyntax || strings.Trim(q.value, "0123456789") != ""
	return n, nil
}

func (p *uriParser) clamp(q parameter, n, low, high int64) int64 {
	used := min(max(n, low), high)
	if used != n {
		p.warn(fmt.Sprintf("%s is outside the range from %d to %d; using %d", q.label, low, high, used))
	}
	return used
}
