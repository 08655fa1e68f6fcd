package config

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/cmd/conf"
	"github.com/warrenmq/warren/cmd/config/internal/advanced"
	"github.com/warrenmq/warren/internal/xmaps"
)

// implied lists RabbitMQ keys that are not configurable in Warren, with the values that match Warren's behavior and so need no warning.
var implied = map[string]string{
	"definitions.import_backend":    "https http local local_filesystem rabbit_definitions_import_https rabbit_definitions_import_local_filesystem",
	"definitions.skip_if_unchanged": "true",
	discoveryBackend:                namedInFiles + " dns rabbit_peer_discovery_dns " + inKubernetes,
	"cluster_formation.node_type":   "disc disk",
	"management.rates_mode":         "basic",
	"web_stomp.ws_opts.compress":    "false",
	"web_mqtt.ws_opts.compress":     "false",
	"log.console.use_colors":        "false off",
}

// overTLS lists the key prefixes of the listeners' TLS options.
var overTLS = []string{"ssl_options", "management.ssl", "management.listener.ssl_opts", "prometheus.ssl", "web_stomp.ssl", "web_mqtt.ssl", "web_amqp.tls"}

// isTLSKey reports whether key is the named TLS option under one of the prefixes.
func isTLSKey(prefixes []string, key, name string) bool {
	return slices.ContainsFunc(prefixes, func(prefix string) bool { return conf.Matches(prefix+"."+name, key) })
}

// unsupportedValue returns an error if RabbitMQ supports a line's value but Warren does not.
func unsupportedValue(line advanced.Entry) (why error) {
	switch {
	case line.Name == "rabbit.auth_mechanisms":
		_, why = mechanisms(line.Value)
	case slices.Contains(conf.Words(line.Key), "listeners") && (strings.HasPrefix(line.Value, "unix:") || strings.HasPrefix(line.Value, "local:")):
		why = errors.New("listeners on Unix sockets are not supported")
	case line.Key == "password_hashing_module" && line.Value == auth.MD5:
		why = errors.New("MD5 is supported only for the password hashes of imported users")
	case isTLSKey(overTLS, line.Key, "ciphers.$"), isTLSKey(outgoingTLSPrefixes, line.Key, "ciphers.$"):
		_, why = tlsfiles.ParseCiphers([]string{line.Value})
	case isTLSKey(overTLS, line.Key, "versions.$"), isTLSKey(outgoingTLSPrefixes, line.Key, "versions.$"), conf.Matches("ssl.protocol_version.$", line.Key):
		_, why = tlsfiles.ParseVersions([]string{line.Value})
	}
	return why
}

// withoutUnsupported drops unsupported values with a warning. The other items of a list still apply. A list without any is refused,
// because its default would allow what the list excludes.
func (s *Settings) withoutUnsupported(all []advanced.Entry) (kept []advanced.Entry) {
	var dropped []advanced.Entry
	lists := make(map[string]bool)
	for _, e := range all {
		if advanced.Like("*.crl_sources.*", e.Key) && e.Value == "http" {
			s.refusals.add(refusal{e.Place(), e.Name, "= http is not supported, and ignoring it would weaken security",
				"download the lists to a directory, and replace this source with one of the type dir"})
			continue
		}
		if why := unsupportedValue(e); why != nil {
			name := e.Name
			if name != e.Key && listOf(e.Key) != e.Key {
				name = "an item of " + name
			}
			s.warn("%s: %s is ignored: %v", e.Place(), name, why)
			dropped = append(dropped, e)
			continue
		}
		kept, lists[listOf(e.Key)] = append(kept, e), true
	}
	for _, e := range dropped {
		if list := listOf(e.Key); list != e.Key && !lists[list] {
			lists[list] = true
			s.refusals.atCheck = append(s.refusals.atCheck, refusal{e.Place(), listOf(e.Name),
				"has no value that Warren supports, and the default would allow others", "add a supported value"})
		}
	}
	return kept
}

func entryOf(line conf.Setting) advanced.Entry { return advanced.Entry{Setting: line, Name: line.Key} }

// judge ignores or refuses a key of RabbitMQ that no setting reads.
func (s *Settings) judge(e advanced.Entry) {
	app, _, _ := strings.Cut(e.Name, ".")
	if advanced.Like("trust_store.directory trust_store.url trust_store.providers*", e.Key) {
		s.trustStore = e
	}
	switch f := fateOf(cmp.Or(e.Key, e.Name), e.Value); {
	case slices.Contains(strings.Fields(implied[e.Key]), e.Value):
	case advanced.Like("*tcp_listen_options.nodelay *tcp_listen_options.keepalive", e.Key) && e.Value == "true": // always on
	case !f.harmless && (f.advice != "" || e.Key != ""):
		problem, remedy := "is not supported, and ignoring it would weaken security", f.advice+"; then remove the key"
		if f.advice == "" {
			problem, remedy = "is unknown to Warren, and may restrict access", "check its spelling, or remove it"
		} else if e.Name == staticShovels {
			problem = "is not supported, and ignoring it would leave messages in the source queues"
		}
		s.refusals.add(refusal{e.Place(), e.Name, problem, remedy})
		xmaps.Put(&s.refusals.values, e.Name, e.Value)
	case e.Name != e.Key && slices.Contains(runtimeApps, app):
	case e.Key == "" || f.advice == "": // a parameter that matters has a key or a restriction
		s.warn("%s: %s has no effect in Warren", e.Place(), e.Name)
	default:
		s.warn("%s: %s has no effect in Warren: %s", e.Place(), e.Name, f.advice)
	}
}

// checkKey returns an error for an unknown key, and judges a key of RabbitMQ that no setting reads.
func (s *Settings) checkKey(line conf.Setting) error {
	var patterns []string
	for _, row := range s.table {
		patterns = append(patterns, row.patterns()...)
	}
	switch {
	case slices.ContainsFunc(patterns, func(p string) bool { return conf.Matches(p, line.Key) }):
		return nil
	case conf.Known(line.Key):
		s.judge(entryOf(line))
		return nil
	}
	text := fmt.Sprintf("%s: unknown key %s", line.Place(), line.Key)
	if near := conf.Nearest(line.Key, append(patterns, conf.RabbitMQ()...)); near != "" {
		text += "; did you mean " + strings.ReplaceAll(near, "$", "*") + "?"
	}
	if s.lenient {
		s.warn("%s", text)
		return nil
	}
	return errors.New(text)
}
