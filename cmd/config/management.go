package config

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/cmd/conf"
	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/internal/xmaps"
	"github.com/warrenmq/warren/internal/xslices"
)

// management returns the settings of the HTTP API.
func (s *Settings) management() []Setting {
	m := &s.Node.Management
	return slices.Concat([]Setting{
		{Keys: plainKeys + " " + oldListener + " " + secureKeys, Flag: "management", Default: ":15672",
			Value: addresses(&m.Listen, ""), Read: managementAddresses("management.tcp", "15672"),
			Meaning: "HTTP addresses of the management UI and the HTTP API, comma separated. " +
				"With none, the API is available only over HTTPS and on the local control socket. " +
				"A configuration file that sets only the management.ssl keys also disables this listener."},
		{Keys: secureKeys + " " + oldListener + " management.listener.ssl_opts.certfile " + plainKeys, Flag: "management-tls",
			Default: "none", Value: addresses(&m.TLSListen, ""), Read: managementAddresses("management.ssl", "15671"),
			Meaning: "HTTPS addresses of the management UI and the HTTP API, comma separated, such as :15671."},
	}, overHTTPS("management-tls", "management HTTPS listener", &m.TLS, "management.ssl", "management.listener.ssl_opts"), []Setting{
		{Keys: "management.path_prefix", Flag: "management-prefix", Value: text(&m.Front.Prefix),
			Meaning: "Path prefix of the management UI and the HTTP API, such as /rabbit."},
		{Keys: "management.cors.allow_origins.$ management.cors.allow_origins", Flag: "management-origins", Value: words(&m.Front.Origins), Read: items,
			Meaning: "Origins that can call the HTTP API from a browser (CORS), comma separated."},
		{Keys: "management.cors.max_age", Flag: "management-origins-age", Default: "30m", Value: duration(&m.Front.MaxAge, time.Second),
			Meaning: "How long browsers can cache a CORS preflight response."},
		{Keys: "management.hsts.policy", Flag: "management-hsts", Value: header(m, "Strict-Transport-Security"),
			Meaning: "Value of the Strict-Transport-Security response header, such as max-age=31536000; includeSubDomains."},
		{Keys: "management.headers.frame_options", Value: header(m, "X-Frame-Options"), Meaning: "Value of the X-Frame-Options response header."},
		{Keys: "management.headers.xss_protection", Value: header(m, "X-XSS-Protection"), Meaning: "Value of the X-XSS-Protection response header."},
		{Keys: "management.http.max_body_size", Flag: "management-body-max", Default: "20MB", Value: size(&m.MaxBodyBytes),
			Meaning: "Maximum size of an HTTP API request body. The limit also applies to uploaded definitions."},
		{Keys: "management.disable_basic_auth", Flag: "management-tokens-only", Default: "false", Value: boolean(&m.Restrictions.Passwords),
			Meaning: "Accept only OAuth 2 tokens on the HTTP API, and refuse passwords."},
		{Keys: "management.restrictions.operator_policy_changes.disabled", Default: "false", Value: boolean(&m.OperatorPolicies),
			Meaning: "Refuse changes to operator policies over the HTTP API. warrenctl on a node's own machine can still change them."},
		{Keys: "management.restrictions.quorum_queue_replica_operations.disabled", Default: "false", Value: boolean(&m.Replicas),
			Meaning: "Refuse requests to add or remove queue replicas over the HTTP API. warrenctl on a node's own machine can still change replicas."},
		{Keys: "management.login_session_timeout", Flag: "management-session", Default: "0", Value: duration(&m.SessionTimeout, time.Minute),
			Meaning: "How long a login to the management UI lasts. A number without a unit is in minutes. With 0, the login lasts until the browser tab is closed."},
		{Keys: "cluster_tags.$", Value: tags(&m.ClusterTags), Read: lines,
			Meaning: "Cluster tags reported by /api/overview. The global parameter cluster_tags overrides them."},
		{Keys: "node_tags.$", Value: tags(&m.NodeTags), Read: lines, Meaning: "Tags of this node, reported by /api/overview."},
		{Keys: "management.sample_retention_policies.global.$", Default: "60:1,600:5,3600:60,28800:600,86400:1800", Value: retention(&m.GlobalSamples), Read: spans,
			Meaning: "Retention of chart samples for the node and its virtual hosts. The key ends in the retention period (minute, hour, day or a number of seconds). " +
				"The value is the sampling interval in seconds."},
		{Keys: "management.sample_retention_policies.basic.$", Default: "60:1,600:10", Value: retention(&m.BasicSamples), Read: spans,
			Meaning: "Retention of chart samples for each queue, exchange, connection and channel. " +
				"The key ends in the retention period, and the value is the sampling interval in seconds. " +
				"A node keeps at most 1000 samples per object."},
	})
}

// header returns a setting value that sets the named response header of the HTTP API. An empty value removes the header.
func header(m *node.Management, name string) *value[string] {
	return parsed(new(string), "text", func(text string) (string, error) {
		if text == "" {
			delete(m.Front.Headers, name)
			return "", nil
		}
		xmaps.Put(&m.Front.Headers, name, text)
		return text, nil
	})
}

// tags parses lines such as "node_tags.role = spare".
func tags(to *map[string]string) *value[map[string]string] {
	return parsed(to, "lines", func(text string) (map[string]string, error) {
		settings, err := conf.Parse("", []byte(text))
		tags := make(map[string]string, len(settings))
		for _, s := range settings {
			tags[last(s.Key)] = s.Value
		}
		return tags, err
	})
}

// RabbitMQ's three groups of keys for the HTTP API's listeners. The legacy group serves for plain HTTP and for TLS.
const (
	plainKeys   = "management.tcp.port management.tcp.ip"
	secureKeys  = "management.ssl.port management.ssl.ip management.ssl.certfile"
	oldListener = "management.listener.port management.listener.ip management.listener.ssl"
)

// managementAddresses returns the reader of the HTTP or the HTTPS addresses. As in RabbitMQ, the legacy listener is served beside one
// other group, but not beside both. It also yields if it has the same port, or a certificate of its own, because TLS options are shared.
func managementAddresses(group, defaultPort string) func([]conf.Setting) string {
	return func(found []conf.Setting) string {
		read, own, old := portAndIP(defaultPort), withPrefix(group, found), withPrefix("management.listener", found)
		switch isKind := len(old) > 0 && secured(old) == (group == "management.ssl"); {
		case len(own) == 0 && isKind:
			return read(old)
		case len(own) == 0:
			return "none"
		case isKind && len(own)+len(old) == len(found) && portOf(read(own)) != portOf(read(old)) && valueOf(old, "certfile") == "":
			return read(own) + "," + read(old)
		}
		return read(own)
	}
}

// warnOfWiderManagement warns if one group of keys limits the API to an IP address, while another serves it on all.
func warnOfWiderManagement(s *Settings) {
	isWide := func(address string) bool {
		return strings.Trim(address[:strings.LastIndexByte(address, ':')+1], "[]:0.") == ""
	}
	for _, flag := range []string{"management", "management-tls"} {
		row := s.row(flag)
		first, second, two := strings.Cut(row.Value.String(), ",")
		if two && strings.HasPrefix(row.setAs, "management.") && isWide(first) != isWide(second) {
			s.warn("%s: the management API listens on both %s and %s, and so on all interfaces, because management.listener.* adds an address; "+
				"give each group of keys an ip, or remove one group", row.source, first, second)
		}
	}
}

// portOf returns the port of an address, with its colon.
func portOf(address string) string { return address[strings.LastIndexByte(address, ':'):] }

// secured reports whether management.listener.ssl turns TLS on. Any value other than "false" or "off" does.
func secured(old []conf.Setting) bool {
	return slices.ContainsFunc(old, func(s conf.Setting) bool { return last(s.Key) == "ssl" && s.Value != "false" && s.Value != "off" })
}

// withPrefix returns the lines whose keys have the given prefix.
func withPrefix(prefix string, lines []conf.Setting) []conf.Setting {
	return xslices.Filter(lines, func(line conf.Setting) bool { return strings.HasPrefix(line.Key, prefix+".") })
}

// portAndIP returns a function that combines the .ip and .port keys into one address. Its argument is the default port.
func portAndIP(usual string) func([]conf.Setting) string {
	return func(found []conf.Setting) string {
		return valueOf(found, "ip") + ":" + cmp.Or(valueOf(found, "port"), usual)
	}
}
