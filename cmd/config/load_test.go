package config

import (
	"crypto/tls"
	"errors"
	"io/fs"
	"log/slog"
	"maps"
	"net/netip"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/auth/ldap"
	"github.com/warrenmq/warren/broker/auth/oauth2"
	"github.com/warrenmq/warren/broker/auth/remote"
	"github.com/warrenmq/warren/broker/connection"
	"github.com/warrenmq/warren/broker/management"
	"github.com/warrenmq/warren/broker/observe"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/stats"
	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/alarm"
	"github.com/warrenmq/warren/cmd/conf"
	"github.com/warrenmq/warren/cmd/logs"
	"github.com/warrenmq/warren/cmd/node"
)

// machine is a fake environment and file system.
type machine struct{ environment, files map[string]string }

func (m machine) sources() conf.Sources {
	return conf.Sources{
		Read: func(file string) ([]byte, error) {
			text, ok := m.files[file]
			if !ok {
				return nil, &fs.PathError{Op: "open", Path: file, Err: fs.ErrNotExist}
			}
			return []byte(text), nil
		},
		Glob: func(pattern string) (found []string, err error) {
			before, after, star := strings.Cut(pattern, "*")
			for name := range m.files {
				if name == pattern || (star && strings.HasPrefix(name, before) && strings.HasSuffix(name, after)) {
					found = append(found, name)
				}
			}
			slices.Sort(found)
			return found, nil
		},
		Environment: func(name string) (string, bool) { v, ok := m.environment[name]; return v, ok },
	}
}

func (m machine) load(flags ...string) (*Settings, error) {
	s := New()
	f := pflag.NewFlagSet("", pflag.ContinueOnError)
	s.Flags(f)
	if err := f.Parse(flags); err != nil {
		return s, err
	}
	return s, s.Load(m.sources())
}

// with returns a machine whose rabbitmq.conf has the given lines.
func with(lines ...string) machine {
	return machine{files: map[string]string{"/etc/rabbitmq/rabbitmq.conf": strings.Join(lines, "\n")}}
}

func TestPrecedenceOfFlagsEnvironmentFilesAndDefaults(t *testing.T) {
	m := machine{
		environment: map[string]string{"WARREN_NAME": "variable", "WARREN_HEARTBEAT": "2", "RABBITMQ_NODENAME": "rabbit@old", "RABBITMQ_NODE_PORT": "3", "WARREN_LISTEN": ":1", "WARREN_SEEDS": "a:1, b:2,"},
		files:       map[string]string{"/etc/warren/warren.conf": "heartbeat = 3\nname = file\nframe_max = 8192\nlisteners.tcp.default = 4"},
	}
	s, err := m.load("--name", "flag")
	if err != nil {
		t.Fatal(err)
	}
	c := s.Node
	if c.Name != "flag" || c.Heartbeat != 2*time.Second || c.FrameMax != 8192 || c.Listen != ":1" || c.ClusterName != "warren" || c.DataDir != "data/flag" {
		t.Errorf("%+v", c)
	}
	if want := []string{"a:1", "b:2"}; !reflect.DeepEqual(c.Seeds, want) {
		t.Errorf("seeds %q, want %q", c.Seeds, want)
	}
}

func TestDefaultsAreASingleNodeOnLoopback(t *testing.T) {
	s, err := machine{}.load("--name", "n")
	if c := s.Node; err != nil || c.Expect != 1 || c.Listen != ":5672" || c.Gossip != "127.0.0.1:7946" || c.Peer != "127.0.0.1:7947" || len(s.Warnings) > 0 {
		t.Errorf("%+v, %v", c, err)
	}
	s, err = machine{}.load("--name", "n", "--secret", "0123456789abcdef")
	if err != nil || s.Node.Gossip != ":7946" || s.Node.Peer != ":7947" {
		t.Errorf("with a secret: %q, %q, %v", s.Node.Gossip, s.Node.Peer, err)
	}
}

func TestSecretsComeFromFiles(t *testing.T) {
	for name, m := range map[string]machine{
		"a variable":    {environment: map[string]string{"WARREN_SECRET_FILE": "/s"}},
		"a value":       {files: map[string]string{"/etc/warren/warren.conf": "secret = $(</s)"}},
		"a flag, which": {environment: map[string]string{"WARREN_SECRET": "another"}},
	} {
		if m.files == nil {
			m.files = map[string]string{}
		}
		m.files["/s"] = "0123456789abcdef\n"
		var flags []string
		if m.environment["WARREN_SECRET"] != "" {
			flags = []string{"--secret-file", "/s"}
		}
		if s, err := m.load(flags...); err != nil || s.Node.Secret != "0123456789abcdef" {
			t.Errorf("%s: %q, %v", name, s.Node.Secret, err)
		}
	}
	m := machine{environment: map[string]string{"WARREN_DEFAULT_USER_FILE": "/u", "WARREN_DEFAULT_PASS_FILE": "/p"}, files: map[string]string{"/u": "anna\n", "/p": "geheim\n"}}
	if s, err := m.load(); err != nil || s.Node.First.User != "anna" || s.Node.First.Password != "geheim" {
		t.Errorf("%+v, %v", s.Node.First, err)
	}
	m.environment["WARREN_DEFAULT_PASS"], m.environment["RABBITMQ_DEFAULT_USER"], m.environment["RABBITMQ_DEFAULT_USER_FILE"] = "", "", "/u"
	m.environment["WARREN_SECRET"], m.environment["WARREN_SECRET_FILE"] = "", ""
	delete(m.environment, "WARREN_DEFAULT_USER_FILE")
	if s, err := m.load(); err != nil || s.Node.First.User != "anna" || s.Node.First.Password != "geheim" {
		t.Errorf("with empty variables: %+v, %v", s.Node.First, err)
	}
	if _, err := (machine{}).load("--secret-file", "/nowhere"); !errors.Is(err, fs.ErrNotExist) {
		t.Error(err)
	}
}

func TestRabbitMQConfigKeysKeepTheirMeaning(t *testing.T) {
	for _, c := range []struct {
		name  string
		lines []string
		is    func(*Settings) any
		want  any
	}{
		{"a port", []string{"listeners.tcp.default = 5673"}, func(s *Settings) any { return s.Node.Listen }, ":5673"},
		{"an address", []string{"listeners.tcp.local = 127.0.0.1:5673"}, func(s *Settings) any { return s.Node.Listen }, "127.0.0.1:5673"},
		{"an address of version 6", []string{"listeners.tcp.local = ::1:5673"}, func(s *Settings) any { return s.Node.Listen }, "[::1]:5673"},
		{"several ports", []string{"listeners.tcp.10 = 5674", "listeners.tcp.2 = 5673", "listeners.tcp.unix = unix:/x.sock:0"}, func(s *Settings) any { return s.Node.Listen }, ":5673,:5674"},
		{"TLS alone", []string{"listeners.tcp = none", "listeners.ssl.default = 5671", "ssl_options.certfile = c", "ssl_options.keyfile = k"},
			func(s *Settings) any { return s.Node.Listen + s.Node.TLSListen }, node.Nowhere + ":5671"},
		{"a first user", []string{"default_user = a", "default_pass = 'b#'", "default_user_tags.management = true", "default_vhost = v", "default_permissions.configure = ^c", "default_permissions.write = ^w", "default_permissions.read = ^r", "default_queue_type = quorum"},
			func(s *Settings) any { return s.Node.First }, node.First{User: "a", Password: "b#", Tags: []string{"management"}, VHost: "v", QueueType: "quorum", Configure: "^c", Write: "^w", Read: "^r"}},
		{"limits of new virtual hosts", []string{"default_limits.vhosts.a.max_queues = 5", "default_limits.vhosts.a.max_connections = 7"}, func(s *Settings) any { return s.Node.NewVHosts.Limits },
			[]node.VHostLimits{{Limits: map[string]int64{"max-queues": 5, "max-connections": 7}}}},
		{"an operator policy", []string{"default_policies.operator.p.message_ttl = 1w", "default_policies.operator.p.max_length_bytes = 1kB"}, func(s *Settings) any { return s.Node.NewVHosts.Policies },
			[]node.VHostPolicy{{Policy: policy.Policy{Name: "p", Pattern: ".*", ApplyTo: policy.All, Definition: map[string]any{"message-ttl": int64(7 * 24 * 3600_000), "max-length-bytes": int64(1024)}}}}},
		{"a user everywhere", []string{"default_users.m.tags = monitoring, x", "default_users.m.write = ^$"}, func(s *Settings) any { return s.Node.NewVHosts.Users },
			[]node.VHostUser{{Permission: auth.Permission{User: "m", Configure: ".*", Write: "^$", Read: ".*"}, Tags: []string{"monitoring", "x"}}}},
		{"guest from anywhere", []string{"loopback_users.guest = false"}, func(s *Settings) any { return s.Node.LoopbackUsers }, []string{}},
		{"guest from anywhere, in a word", []string{"loopback_users = none"}, func(s *Settings) any { return s.Node.LoopbackUsers }, []string{}},
		{"another user from here", []string{"loopback_users.guest = false", `loopback_users.a\.b = true`}, func(s *Settings) any { return s.Node.LoopbackUsers }, []string{"a.b"}},
		{"shovels that declare nothing", []string{"shovel.topology.predeclared = true"}, func(s *Settings) any { return s.Node.PredeclaredShovels }, true},
		{"queues that a declaration changes", []string{"on_mismatch = update"}, func(s *Settings) any { return s.Node.ReviseQueues }, true},
		{"queues that became quorum queues", []string{"quorum_queue.property_equivalence.relaxed_checks_on_redeclaration = true"}, func(s *Settings) any { return s.Node.RelaxedRedeclare }, true},
		{"queues that are not durable", []string{"replicate_transient = true"}, func(s *Settings) any { return s.Node.ReplicateTransient }, true},
		{"an old name", []string{"channel_max = 0"}, func(s *Settings) any { return s.Node.ChannelMax }, uint16(65535)},
		{"seconds", []string{"heartbeat = 30"}, func(s *Settings) any { return s.Node.Heartbeat }, 30 * time.Second},
		{"milliseconds", []string{"consumer_timeout = 1800000"}, func(s *Settings) any { return s.Node.ConsumerTimeout }, 30 * time.Minute},
		{"years, in milliseconds", []string{"consumer_timeout = 31622400000", "handshake_timeout = infinity"}, func(s *Settings) any { return []any{s.Node.ConsumerTimeout, s.Node.HandshakeTimeout} },
			[]any{366 * 24 * time.Hour, 100 * 365 * 24 * time.Hour}},
		{"more than time can count", []string{"consumer_timeout = 99999999999999999"}, func(s *Settings) any { return s.Node.ConsumerTimeout }, 100 * 365 * 24 * time.Hour},
		{"days and hours", []string{"consumer_timeout = 1d12h"}, func(s *Settings) any { return s.Node.ConsumerTimeout }, 36 * time.Hour},
		{"powers of 1024", []string{"initial_frame_max = 4KB", "frame_max = 64kB"}, func(s *Settings) any { return []any{s.Node.InitialFrameMax, s.Node.FrameMax} }, []any{uint32(4096), uint32(65536)}},
		{"no limit", []string{"vhost_max = infinity"}, func(s *Settings) any { return s.Node.ClusterLimits }, topology.Limits{}},
		{"a part of the memory", []string{"vm_memory_high_watermark.relative = 0.4"}, func(s *Settings) any { return s.Node.Watermark }, alarm.Limit{Relative: true, Fraction: 0.4}},
		{"memory twice", []string{"vm_memory_high_watermark.relative = 0.4", "vm_memory_high_watermark.absolute = 2GB"}, func(s *Settings) any { return s.Node.Watermark }, alarm.Limit{Bytes: 2e9}},
		{"a multiple of the memory", []string{"disk_free_limit.relative = 2"}, func(s *Settings) any { return s.Node.DiskFreeLimit }, alarm.Limit{Relative: true, Fraction: 2}},
		{"named nodes are seeds", []string{"cluster_formation.classic_config.nodes.1 = rabbit@a", "cluster_formation.classic_config.nodes.2 = rabbit@b"},
			func(s *Settings) any { return s.Node.Seeds }, []string{"a:7946", "b:7946"}},
		{"named nodes are expected", []string{"cluster_formation.classic_config.nodes.1 = rabbit@a", "cluster_formation.classic_config.nodes.2 = rabbit@b"},
			func(s *Settings) any { return s.Node.Expect }, 2},
		{"how many nodes there will be", []string{"cluster_formation.target_cluster_size_hint = 5"}, func(s *Settings) any { return s.Node.Expect }, 5},
		{"replicas of a queue", []string{"quorum_queue.initial_cluster_size = 5"}, func(s *Settings) any { return s.Node.Replicas }, 5},
		{"where queues are led", []string{"queue_leader_locator = balanced"}, func(s *Settings) any { return s.Node.LeaderLocator }, "balanced"},
		{"limits of the cluster", []string{"vhost_max = 2", "cluster_queue_limit = 3", "cluster_exchange_limit = 4"}, func(s *Settings) any { return s.Node.ClusterLimits },
			topology.Limits{VHosts: 2, Queues: 3, Exchanges: 4}},
		{"limits of clients", []string{"max_connections = 2", "channel_max_per_node = 3", "consumer_max_per_channel = 4", "max_message_size = 1048576"},
			func(s *Settings) any {
				return []any{s.Node.MaxConnections, s.Node.MaxChannels, s.Node.MaxConsumers, s.Node.MaxMessageBytes}
			}, []any{2, 3, 4, uint64(1 << 20)}},
		{"clients' sockets", []string{"tcp_listen_options.backlog = 4096", "tcp_listen_options.sndbuf = 196608", "tcp_listen_options.recbuf = 131072"},
			func(s *Settings) any { return s.Node.Sockets }, node.Sockets{Backlog: 4096, SendBuffer: 196608, ReceiveBuffer: 131072}},
		{"clients that are not logged in", []string{"handshake_timeout = 20000", "ssl_handshake_timeout = 7000", "initial_frame_max = 4096"},
			func(s *Settings) any {
				return []any{s.Node.HandshakeTimeout, s.Node.TLSTimeout, s.Node.InitialFrameMax}
			}, []any{20 * time.Second, 7 * time.Second, uint32(4096)}},
		{"who clients are that do not say", []string{"anonymous_login_user = a"}, func(s *Settings) any { return s.Node.Auth.AnonymousUser }, "a"},
		{"total memory override", []string{"total_memory_available_override_value = 2GB"}, func(s *Settings) any { return s.Node.MemoryTotal }, uint64(2e9)},
		{"the HTTP API behind a proxy, for pages of elsewhere", []string{"management.path_prefix = /rabbit", "management.cors.allow_origins.1 = https://a", "management.cors.allow_origins.2 = https://b", "management.cors.max_age = 60"},
			func(s *Settings) any { return s.Node.Management.Front },
			management.Front{Prefix: "/rabbit", Origins: []string{"https://a", "https://b"}, MaxAge: time.Minute}},
		{"clients' certificates", []string{"ssl_options.verify = verify_peer"}, func(s *Settings) any { return s.Node.TLS.ClientCerts }, tlsfiles.RequireClientCerts},
		{"required ones", []string{"ssl_options.fail_if_no_peer_cert = true", "ssl_options.verify = verify_peer"}, func(s *Settings) any { return s.Node.TLS.ClientCerts }, tlsfiles.RequireClientCerts},
		{"SASL mechanisms", []string{"auth_mechanisms.1 = PLAIN", "auth_mechanisms.2 = external"}, func(s *Settings) any { return s.Node.Auth.Mechanisms }, []string{"PLAIN", "EXTERNAL"}},
		{"users of certificates", []string{"ssl_cert_login_from = subject_alternative_name", "ssl_cert_login_san_type = email", "ssl_cert_login_san_index = 1"},
			func(s *Settings) any { return s.Node.Auth.CertLogin }, auth.CertLogin{From: auth.SubjectAltName, SANType: auth.SANEmail, SANIndex: 1}},
		{"proxies", []string{"proxy_protocol = true", "proxy_sources = 10.0.0.0/8, ::1"}, func(s *Settings) any { return s.Node.Auth.Proxy },
			connection.ProxyProtocol{On: true, Sources: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8"), netip.MustParsePrefix("::1/128")}}},
		{"clients of one address", []string{"handshakes_max_per_address = 50"}, func(s *Settings) any { return s.Node.Auth.MaxHandshakesPerAddress }, 50},
		{"any number of them", []string{"handshakes_max_per_address = 0"}, func(s *Settings) any { return s.Node.Auth.MaxHandshakesPerAddress }, -1},
		{"backends", []string{"auth_backends.1 = rabbit_auth_backend_oauth2", "auth_backends.2 = internal"}, func(s *Settings) any { return s.Node.Auth.Backends },
			[]node.Step{{Authenticates: node.OAuth2, Authorizes: node.OAuth2}, {}}},
		{"two backends in one", []string{"auth_backends.10 = internal", "auth_backends.2.authz = internal", "auth_backends.2.authn = http", "auth_backends.3.authn = cache"}, func(s *Settings) any { return s.Node.Auth.Backends },
			[]node.Step{{Authenticates: node.HTTP}, {Authenticates: node.Cached, Authorizes: node.Cached}, {}}},
		{"other names of scopes", []string{"auth_oauth2.scope_aliases.admin = a.tag:administrator a.read:*/*", "auth_oauth2.scope_aliases.1.alias = api://read", "auth_oauth2.scope_aliases.1.scope = a.read:*/*"},
			func(s *Settings) any { return s.server.Aliases }, map[string][]string{"admin": {"a.tag:administrator", "a.read:*/*"}, "api://read": {"a.read:*/*"}}},
		{"rules for passwords", []string{"credential_validator.validation_backend = rabbit_credential_validator_min_password_length", "credential_validator.min_length = 30"},
			func(s *Settings) any { return s.Node.Auth.Passwords }, auth.PasswordRule{By: auth.MinPasswordLength, MinLength: 30}},
		{"a directory", []string{"auth_backends.1 = ldap", "auth_ldap.servers.1 = a", "auth_ldap.servers.2 = b", "auth_ldap.port = 636", "auth_ldap.use_ssl = true", "auth_ldap.ssl_options.cacertfile = c",
			"auth_ldap.ssl_options.sni = d", "auth_ldap.user_dn_pattern = cn=${username}", "auth_ldap.user_bind_pattern = ${username}@d", "auth_ldap.dn_lookup_attribute = uid", "auth_ldap.dn_lookup_base = dc=d",
			"auth_ldap.dn_lookup_bind = anon", "auth_ldap.other_bind.user_dn = cn=e", "auth_ldap.other_bind.password = f", "auth_ldap.group_lookup_base = ou=g", "auth_ldap.timeout = 500", "auth_ldap.connection_pool_size = 9",
			"auth_ldap.queries.vhost_access = {exists, \"ou=${vhost}\"}", "auth_ldap.queries.tags = '[{monitoring, {constant, true}}]'", "auth_ldap.log = network"},
			func(s *Settings) any { return []any{s.Node.Auth.Backends, s.Node.Auth.LDAP, s.Node.Auth.LDAPTLS} }, []any{
				[]node.Step{{Authenticates: node.LDAP, Authorizes: node.LDAP}},
				ldap.Config{Servers: []string{"a", "b"}, Port: 636, OverTLS: true, ServerName: "d", UserDN: "cn=${username}", BindName: "${username}@d", LookupAttribute: "uid", LookupBase: "dc=d",
					LookupAs: ldap.Login{Anonymous: true}, AskAs: ldap.Login{DN: "cn=e", Password: "f"}, GroupBase: "ou=g", Timeout: 500 * time.Millisecond, Connections: 9,
					VHost: `{exists, "ou=${vhost}"}`, Resource: "{constant, true}", Topic: "{constant, true}", Tags: "[{monitoring, {constant, true}}]", Verbose: true},
				tlsfiles.Client{CA: "c"}}},
		{"backends of the HTTP API", []string{"auth_backends.1 = internal", "http_dispatch.auth_backends.1 = rabbit_auth_backend_oauth2", "http_dispatch.auth_backends.2.authn = http"},
			func(s *Settings) any { return s.Node.Auth.APIBackends }, []node.Step{{Authenticates: node.OAuth2, Authorizes: node.OAuth2}, {Authenticates: node.HTTP, Authorizes: node.HTTP}}},
		{"headers", []string{"management.hsts.policy = max-age=31536000; includeSubDomains", "management.headers.frame_options = DENY"}, func(s *Settings) any { return s.Node.Management.Front.Headers },
			map[string]string{"Strict-Transport-Security": "max-age=31536000; includeSubDomains", "X-Frame-Options": "DENY"}},
		{"restrictions", []string{"management.disable_basic_auth = true", "management.restrictions.operator_policy_changes.disabled = true", "management.restrictions.quorum_queue_replica_operations.disabled = true", "prometheus.authentication.enabled = true"},
			func(s *Settings) any { return []any{s.Node.Management.Restrictions, s.Node.MetricsForUsers} }, []any{management.Restrictions{OperatorPolicies: true, Replicas: true, Passwords: true}, true}},
		{"a cache", []string{"auth_cache.cached_backend = http", "auth_cache.cache_ttl = 5000"}, func(s *Settings) any { return s.Node.Auth.Cache },
			node.Cache{Of: node.Step{Authenticates: node.HTTP, Authorizes: node.HTTP}, Time: 5 * time.Second}},
		{"a service", []string{"auth_http.http_method = post", "auth_http.user_path = https://a/user", "auth_http.request_timeout = 20000", "auth_http.ssl_options.verify = verify_none"},
			func(s *Settings) any { return []any{s.Node.Auth.HTTP, s.Node.Auth.HTTPService} }, []any{
				remote.Config{Post: true, User: "https://a/user", VHost: "http://localhost:8000/auth/vhost", Resource: "http://localhost:8000/auth/resource", Topic: "http://localhost:8000/auth/topic", Timeout: 20 * time.Second},
				node.Service{Connect: 15 * time.Second, TLS: tlsfiles.Client{Unverified: true}}}},
		{"TLS versions", []string{"ssl_options.versions.1 = tlsv1.3"}, func(s *Settings) any { return s.Node.TLS.Versions }, tlsfiles.Versions{Oldest: tls.VersionTLS13, Newest: tls.VersionTLS13}},
		{"cipher suites", []string{"ssl_options.ciphers.1 = ECDHE-RSA-AES128-GCM-SHA256"}, func(s *Settings) any { return s.Node.TLS.Ciphers }, []uint16{tls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256}},
		{"the depth of chains", []string{"ssl_options.depth = 2"}, func(s *Settings) any { return *s.Node.TLS.Depth }, 2},
		{"the HTTP API with TLS in the older way", []string{"management.listener.port = 15671", "management.listener.ssl = true", "management.listener.ssl_opts.certfile = c", "management.listener.ssl_opts.keyfile = k"},
			func(s *Settings) any {
				return []any{s.Node.Management.Listen, s.Node.Management.TLSListen, s.Node.Management.TLS}
			},
			[]any{"", ":15671", tlsfiles.Files{Cert: "c", Key: "k"}}},
		{"both ways", []string{"management.listener.port = 443", "management.listener.ssl = true", "management.tcp.port = 80"},
			func(s *Settings) any { return s.Node.Management.Listen + s.Node.Management.TLSListen }, ":80:443"},
		{"the older way without TLS", []string{"management.listener.port = 80", "management.listener.ssl = false"},
			func(s *Settings) any { return s.Node.Management.Listen + s.Node.Management.TLSListen }, ":80"},
		{"the HTTP API with TLS alone", []string{"management.ssl.ip = ::1", "management.ssl.certfile = c"},
			func(s *Settings) any { return s.Node.Management.Listen + s.Node.Management.TLSListen }, "[::1]:15671"},
		{"clients of the HTTP API", []string{"management.listener.ssl_opts.fail_if_no_peer_cert = true", "management.listener.ssl_opts.verify = verify_peer", "management.ssl.password = p",
			"management.ssl.versions.1 = tlsv1.3", "management.ssl.versions.2 = tlsv1.1", "management.ssl.ciphers.1 = ECDHE-RSA-AES128-GCM-SHA256"},
			func(s *Settings) any { return s.Node.Management.TLS }, tlsfiles.Files{ClientCerts: tlsfiles.RequireClientCerts, Password: "p",
				Versions: tlsfiles.Versions{Oldest: tls.VersionTLS13, Newest: tls.VersionTLS13}, Ciphers: []uint16{tls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256}}},
		{"how far their certificates may be", []string{"management.ssl.depth = 0"}, func(s *Settings) any { return *s.Node.Management.TLS.Depth }, 0},
		{"metrics with TLS alone", []string{"prometheus.ssl.port = 15691", "prometheus.ssl.certfile = c", "prometheus.ssl.keyfile = k", "prometheus.ssl.cacertfile = a", "prometheus.ssl.verify = verify_peer", "prometheus.ssl.fail_if_no_peer_cert = true"},
			func(s *Settings) any { return []any{s.Node.Metrics, s.Node.MetricsTLS, s.Node.MetricsFiles} },
			[]any{"", ":15691", tlsfiles.Files{Cert: "c", Key: "k", CA: "a", ClientCerts: tlsfiles.RequireClientCerts}}},
		{"metrics both ways", []string{"prometheus.ssl.port = 15691", "prometheus.tcp.ip = 127.0.0.1"}, func(s *Settings) any { return s.Node.Metrics + s.Node.MetricsTLS }, "127.0.0.1:15692:15691"},
		{"no metrics without TLS", []string{"prometheus.tcp.listener = none"}, func(s *Settings) any { return s.Node.Metrics }, ""},
		{"samples of nodes", []string{"management.sample_retention_policies.global.hour = 60", "management.sample_retention_policies.global.minute = 5", "management.sample_retention_policies.global.86400 = 1200"},
			func(s *Settings) any { return s.Node.Management.GlobalSamples }, stats.Retention{{Age: 60, Step: 5}, {Age: 3600, Step: 60}, {Age: 86400, Step: 1200}}},
		{"default for an unconfigured retention policy", []string{"management.sample_retention_policies.global.hour = 60"}, func(s *Settings) any { return s.Node.Management.BasicSamples }, observe.DefaultDetailed},
		{"where metrics are", []string{"prometheus.path = /my/metrics", "prometheus.return_per_object_metrics = true"},
			func(s *Settings) any { return []any{s.Node.MetricsPath, s.Node.MetricsPerObject} }, []any{"/my/metrics", true}},
		{"tags", []string{"cluster_tags.region = eu", "cluster_tags.zone = 'a#'", "node_tags.role = spare"},
			func(s *Settings) any { return []any{s.Node.Management.ClusterTags, s.Node.Management.NodeTags} },
			[]any{map[string]string{"region": "eu", "zone": "a#"}, map[string]string{"role": "spare"}}},
		{"logins to the page, and their bodies", []string{"management.login_session_timeout = 90", "management.http.max_body_size = 500000"},
			func(s *Settings) any { return []any{s.Node.Management.SessionTimeout, s.Node.Management.MaxBodyBytes} }, []any{90 * time.Minute, int64(500000)}},
		{"the console in JSON", []string{"log.console.formatter = json"}, func(s *Settings) any { return s.log.OnConsole.JSON }, true},
		{"when the log begins a new file", []string{"log.file.rotation.size = 1048576", "log.file.rotation.date = $D0", "log.file.rotation.count = 7"}, func(s *Settings) any {
			midnight, err := logs.ParseSchedule("$D0")
			return []any{s.log.File.Size, s.log.File.Each == midnight, s.log.File.Keep, err}
		}, []any{int64(1 << 20), true, 7, error(nil)}},
		{"a syslog server", []string{"log.syslog = true", "log.syslog.ip = 10.0.0.1", "log.syslog.port = 1514", "log.syslog.transport = tcp", "log.syslog.protocol = rfc5424",
			"log.syslog.identity = orders", "log.syslog.facility = user", "log.syslog.level = warning", "log.syslog.formatter = json"},
			func(s *Settings) any {
				err := s.completeSyslog(&s.log.Syslog)
				return []any{s.log.Syslog, s.log.InSyslog, err}
			}, []any{logs.Syslog{Address: "10.0.0.1:1514", Network: "tcp", RFC5424: true, Identity: "orders", Facility: 1}, logs.Output{Level: slog.LevelWarn, JSON: true}, error(nil)}},
		{"no syslog server", []string{"log.syslog.host = there"}, func(s *Settings) any { err := s.completeSyslog(&s.log.Syslog); return []any{s.log.Syslog.Address, err} }, []any{"", error(nil)}},
		{"a syslog server over a socket", []string{"log.syslog = on", "log.syslog.host = /dev/log"}, func(s *Settings) any { return s.log.Syslog.Address }, "/dev/log"},
		{"logins to the page", []string{"management.oauth_enabled = true", "management.oauth_client_id = page", "auth_oauth2.issuer = https://idp", "auth_oauth2.resource_server_id = rabbitmq",
			"management.oauth_disable_basic_auth = false", "management.oauth_authorization_endpoint_params.audience = a"}, func(s *Settings) any { return []any{s.Node.Management.SignIn, s.Node.Management.Passwords} },
			[]any{[]oauth2.SignInConfig{{Server: "rabbitmq", ClientID: "page", Scopes: "openid profile", Provider: "https://idp", MetadataURL: "https://idp/.well-known/openid-configuration",
				AuthorizationParams: map[string]string{"audience": "a"}, TokenParams: map[string]string{}}}, true}},
		{"none at a provider", []string{"management.oauth_client_id = page"}, func(s *Settings) any { return len(s.Node.Management.SignIn) }, 0},
		{"nor without its address", []string{"management.oauth_enabled = true", "management.oauth_client_id = page"}, func(s *Settings) any { return len(s.Node.Management.SignIn) }, 0},
		{"longer hashes", []string{"password_hashing_module = rabbit_password_hashing_sha512"}, func(s *Settings) any { return s.Node.Auth.Passwords.Hashing }, auth.SHA512},
		{"slow hashes", []string{"password_hashing_module = rabbit_password_hashing_pbkdf2_sha256"}, func(s *Settings) any { return s.Node.Auth.Passwords.Hashing }, auth.PBKDF2},
		{"the usual ones", []string{"password_hashing_module = rabbit_password_hashing_sha256"}, func(s *Settings) any { return s.Node.Auth.Passwords.Hashing }, ""},
		{"a required certificate without verify_peer", []string{"ssl_options.fail_if_no_peer_cert = true"}, func(s *Settings) any { return s.Node.TLS.ClientCerts }, tlsfiles.RequireClientCerts},
	} {
		s, err := with(c.lines...).load()
		if err != nil || !reflect.DeepEqual(c.is(s), c.want) {
			t.Errorf("%s: %v, %v; want %v", c.name, c.is(s), err, c.want)
		}
	}
}

func TestConfigErrorsIdentifyTheOffendingFileOrFlagOrVariable(t *testing.T) {
	const file = "/etc/rabbitmq/rabbitmq.conf"
	for _, c := range []struct {
		m     machine
		flags []string
		want  string
	}{
		{with("", "heart_beat = 1"), nil, file + ":2: unknown key heart_beat; did you mean heartbeat?"},
		{with("listener.tcp.1 = 5672"), nil, file + ":1: unknown key listener.tcp.1; did you mean listeners.tcp.*?"},
		{with("x = 1"), nil, file + ":1: unknown key x"},
		{with("", "cluster_formation.dns.hostname = all.local"), nil,
			file + ":2: cluster_formation.dns.hostname = all.local needs cluster_formation.target_cluster_size_hint; set it to the number of nodes that form the cluster, or each node will form its own cluster"},
		{with("cluster_formation.peer_discovery_backend = k8s"), []string{"--seeds", "all.local:7946"},
			file + ":1: cluster_formation.peer_discovery_backend = k8s needs cluster_formation.target_cluster_size_hint; set it to the number of nodes that form the cluster, or each node will form its own cluster"},
		{with("cluster_formation.peer_discovery_backend = k8s", "cluster_formation.target_cluster_size_hint = 3"), nil,
			file + ":1: cluster_formation.peer_discovery_backend = k8s needs seeds to find the other nodes; set seeds to an address such as rabbitmq-headless:7946"},
		{with("prometheus.path = /healthz"), nil, file + `:1: prometheus.path: "/healthz" is not a valid metrics path; use a path such as /metrics that is not under /healthz`},
		{with("prometheus.path = /a/{b}"), nil, file + `:1: prometheus.path: "/a/{b}" is not a valid metrics path; use a path such as /metrics that is not under /healthz`},
		{with("heartbeat = soon"), nil, file + `:1: heartbeat: "soon" is not a valid duration; use a value such as 30s, 10m or 7d`},
		{with("channel_max = 70000"), nil, file + `:1: channel_max: "70000" is too large; the maximum is 65535`},
		{with("auth_backends.1.authn = amqp"), nil, file + `:1: auth_backends.1.authn: unknown authentication backend "amqp"; use one of: internal, oauth2, http, ldap, cache`},
		{with("definitions.tls.crl_check = true"), nil, file + ":1: definitions.tls.crl_check = true is not supported, and ignoring it would weaken security; remove the setting to start without this check"},
		{with("auth_http.ssl_options.crl_check = peer"), nil, file + ":1: auth_http.ssl_options.crl_check = peer is not supported, and ignoring it would weaken security; remove the setting to start without this check"},
		{with("http_dispatch.auth_backends.1.authn = amqp"), nil, file + `:1: http_dispatch.auth_backends.1.authn: unknown authentication backend "amqp"; use one of: internal, oauth2, http, ldap, cache`},
		{with("auth_ldap.queries.vhost_access = {constant, maybe}"), nil, file + ":1: auth_ldap.queries.vhost_access: {constant, maybe} is not a valid LDAP query"},
		{with("auth_ldap.queries.tags = {constant, true}"), nil, file + ":1: auth_ldap.queries.tags: {constant, true} is not a list of tag queries such as [{administrator, {constant, false}}]"},
		{with("auth_ldap.ssl_options.crl_check = true"), nil, file + ":1: auth_ldap.ssl_options.crl_check = true is not supported, and ignoring it would weaken security; remove the setting to start without this check"},
		{with("default_limits.vhosts.a.pattern = ("), nil, file + ":1: default_limits.vhosts.a.pattern: a: missing closing parenthesis at 1"},
		{with("management.sample_retention_policies.basic.day = 1"), nil, file + ":1: management.sample_retention_policies.basic.day: 86400:1 would keep 86401 samples per object, and the maximum is 1000; use a longer interval or a shorter period"},
		{with("management.sample_retention_policies.basic.week = 1"), nil, file + `:1: management.sample_retention_policies.basic.week: "week:1" is not a valid retention policy; give the retention period and the sampling interval as positive numbers of seconds`},
		{with("ssl_options.verify = maybe"), nil, file + `:1: ssl_options.verify: invalid value "maybe"; use one of: none, peer, require`},
		{with("listeners.ssl.default = 5671"), nil, "the TLS listener needs a certificate and a private key; set ssl_options.certfile and ssl_options.keyfile, or --tls-cert and --tls-key"},
		{with("credential_validator.validation_backend = rabbit_credential_validator_password_regexp", "credential_validator.regexp = ("), nil, "credential_validator.regexp: missing closing parenthesis at 1"},
		{with("auth_oauth2.resource_servers.a.verify_aud = maybe"), nil, `auth_oauth2.resource_servers.a.verify_aud: invalid value "maybe"; use one of: true, false`},
		{with("auth_oauth2.oauth_providers.p.signing_keys.k = /nokey.pem"), nil, "auth_oauth2.oauth_providers.p.signing_keys.k: /nokey.pem: open /nokey.pem: file does not exist"},
		{machine{}, []string{"--management-url", "rabbit.example.com"}, `invalid argument "rabbit.example.com" for "--management-url" flag: "rabbit.example.com" is not a valid URL; use the form https://rabbit.example.com/`},
		{with("auth_oauth2.signing_keys.k = /nokey.pem"), nil, "auth_oauth2.signing_keys.k: /nokey.pem: open /nokey.pem: file does not exist"},
		{machine{environment: map[string]string{"WARREN_EXPECT": "many"}}, nil, `WARREN_EXPECT: "many" is not a whole number of 0 or more`},
		{machine{environment: map[string]string{"RABBITMQ_NODE_PORT": "amqp"}}, nil, `RABBITMQ_NODE_PORT: listeners.tcp.default: ":amqp" is not a valid address; use host:port or a port number`},
		{machine{}, []string{"--config", "/nowhere"}, "/nowhere: no such file, or the directory contains no *.conf files"},
		{machine{environment: map[string]string{"RABBITMQ_CONFIG_FILE": "/x/rabbitmq.config"}}, nil,
			"RABBITMQ_CONFIG_FILE: /x/rabbitmq.config: the Erlang term format is not supported; use the rabbitmq.conf format"},
		{machine{}, []string{"--memory-watermark", "1.5"}, `invalid argument "1.5" for "--memory-watermark" flag: invalid limit: "1.5" must be a fraction between 0.0 and 1.0, or a size such as 2GB`},
	} {
		if _, err := c.m.load(c.flags...); err == nil || err.Error() != c.want {
			t.Errorf("%v\nwant %s", err, c.want)
		}
	}
}

func TestNodesThatAreDiscoveredFormOneCluster(t *testing.T) {
	const elsewhere, dns = "cluster_formation.peer_discovery_backend = rabbit_peer_discovery_k8s", "cluster_formation.dns.hostname = all.local"
	for _, c := range []struct {
		lines, flags []string
		expect       int
		seeds        []string
	}{
		{[]string{dns, "cluster_formation.target_cluster_size_hint = 3"}, nil, 3, []string{"all.local:7946"}},
		{[]string{dns}, []string{"--expect", "3"}, 3, []string{"all.local:7946"}},
		{[]string{elsewhere, "expect = 3", "seeds = all.local:1"}, nil, 3, []string{"all.local:1"}},
		{[]string{elsewhere, "expect = 3", "cluster_formation.k8s.service_name = pods"}, nil, 3, []string{"pods:7946"}},
		{[]string{elsewhere}, []string{"--expect", "3", "--seeds", "all.local:1"}, 3, []string{"all.local:1"}},
		{[]string{elsewhere, "cluster_formation.target_cluster_size_hint = 1"}, nil, 1, nil},
		{[]string{"cluster_formation.peer_discovery_backend = classic_config"}, nil, 1, nil},
		{nil, []string{"--seeds", "a:1"}, 0, []string{"a:1"}}, // the node only joins, and never bootstraps
		{nil, []string{"--seeds", "a:1", "--expect", "1"}, 1, []string{"a:1"}},
	} {
		s, err := with(c.lines...).load(c.flags...)
		if err != nil || s.Node.Expect != c.expect || !slices.Equal(s.Node.Seeds, c.seeds) {
			t.Errorf("%q, %q: %d nodes with the seeds %q, %v", c.lines, c.flags, s.Node.Expect, s.Node.Seeds, err)
		}
	}
}

// The input is the configuration that RabbitMQ's Kubernetes operator generates.
func TestPeerDiscoveryWorksWithRabbitMQOperatorConfig(t *testing.T) {
	lines := []string{"cluster_formation.peer_discovery_backend = rabbit_peer_discovery_k8s", "cluster_formation.k8s.host = kubernetes.default",
		"cluster_formation.k8s.address_type = hostname", "cluster_partition_handling = pause_minority", "cluster_formation.target_cluster_size_hint = 3"}
	for _, c := range []struct {
		more  string
		seeds []string
	}{
		{"", []string{"warren-nodes:7946"}},
		{"cluster_formation.peer_discovery_backend = kubernetes", []string{"warren-nodes:7946"}},
		{"seeds = all.local:1", []string{"all.local:1"}},
		{"cluster_formation.peer_discovery_backend = classic_config", nil}, // only the Kubernetes backend uses the service name
	} {
		m := with(append(lines, c.more)...)
		m.environment = map[string]string{"K8S_SERVICE_NAME": "warren-nodes"}
		s, err := m.load()
		if err != nil || s.Node.Expect != 3 || !slices.Equal(s.Node.Seeds, c.seeds) {
			t.Errorf("%s: %d nodes with the seeds %q, %v", c.more, s.Node.Expect, s.Node.Seeds, err)
		}
	}
}

func TestSigningKeysAreRead(t *testing.T) {
	m := with("auth_oauth2.signing_keys.shared = /key.json")
	m.files["/key.json"] = `{"kty":"MAC","alg":"HS256","value":"geheim"}`
	s, err := m.load()
	if want := map[string]any{"shared": []byte("geheim")}; err != nil || !reflect.DeepEqual(s.Node.Auth.OAuth2.Providers[""].Keys, want) {
		t.Errorf("%v, %v", s.Node.Auth.OAuth2.Providers, err)
	}
}

// The input follows RabbitMQ's documentation. It has several resource servers, each with its own provider.
func TestOAuth2SettingsWithMultipleProviders(t *testing.T) {
	m := with("auth_oauth2.resource_server_type = rabbitmq", "auth_oauth2.preferred_username_claims.1 = email", "auth_oauth2.scope_prefix = rabbitmq.",
		"auth_oauth2.resource_servers.1.id = prod", "auth_oauth2.resource_servers.1.oauth_provider_id = keycloak",
		"auth_oauth2.resource_servers.dev.scope_prefix = dev-", "auth_oauth2.resource_servers.dev.verify_aud = false", "auth_oauth2.resource_servers.dev.scope_pattern_syntax = regex", "auth_oauth2.resource_servers.dev.scope_aliases.admin = dev-tag:administrator",
		"auth_oauth2.resource_servers.dev.scope_aliases.1.alias = api://read", "auth_oauth2.resource_servers.dev.scope_aliases.1.scope = dev-read:*/*",
		"auth_oauth2.default_oauth_provider = uaa",
		"auth_oauth2.oauth_providers.keycloak.issuer = https://keycloak/realms/prod", "auth_oauth2.oauth_providers.keycloak.https.cacertfile = /ca.pem", "auth_oauth2.oauth_providers.keycloak.algorithms.1 = RS256",
		"auth_oauth2.oauth_providers.uaa.issuer = https://uaa", "auth_oauth2.oauth_providers.uaa.discovery_endpoint_path = about", "auth_oauth2.oauth_providers.uaa.discovery_endpoint_params.a = b", "auth_oauth2.oauth_providers.uaa.signing_keys.legacy = /key.json", "auth_oauth2.oauth_providers.uaa.default_key = legacy",
		"management.oauth_enabled = true", "management.oauth_client_id = page", "management.oauth_scopes = openid",
		"management.oauth_resource_servers.1.id = prod", "management.oauth_resource_servers.1.label = Production", "management.oauth_resource_servers.1.oauth_client_id = prod-page",
		"management.oauth_resource_servers.1.oauth_client_secret = s", "management.oauth_resource_servers.other.label = Nobody's")
	m.files["/key.json"] = `{"kty":"MAC","alg":"HS256","value":"geheim"}`
	s, err := m.load()
	if err != nil {
		t.Fatal(err)
	}
	prefix, name := "rabbitmq.", []string{"email"}
	want := oauth2.Config{
		Servers: []oauth2.Server{
			{ID: "prod", Type: "rabbitmq", Provider: "keycloak", ScopePrefix: prefix, UsernameClaims: name},
			{ID: "dev", Type: "rabbitmq", Provider: "uaa", Expressions: true, ScopePrefix: "dev-", UsernameClaims: name, AnyAudience: true, Aliases: map[string][]string{"admin": {"dev-tag:administrator"}, "api://read": {"dev-read:*/*"}}},
		},
		Providers: map[string]oauth2.Provider{
			"": {}, "keycloak": {Issuer: "https://keycloak/realms/prod", Algorithms: []string{"RS256"}},
			"uaa": {Issuer: "https://uaa", MetadataPath: "about", MetadataParams: map[string]string{"a": "b"}, DefaultKey: "legacy", Keys: map[string]any{"legacy": []byte("geheim")}},
		},
	}
	if got := s.Node.Auth.OAuth2; !reflect.DeepEqual(got, want) {
		t.Errorf("tokens: %+v\nwant %+v", got, want)
	}
	if err := s.Node.Auth.OAuth2.Validate(); err != nil {
		t.Error(err)
	}
	if got, want := s.Node.Auth.ProviderTLS, map[string]tlsfiles.Client{"": {}, "keycloak": {CA: "/ca.pem"}, "uaa": {}}; !reflect.DeepEqual(got, want) {
		t.Errorf("TLS: %+v, want %+v", got, want)
	}
	none := map[string]string{}
	if got, want := s.Node.Management.SignIn, []oauth2.SignInConfig{
		{Server: "prod", Label: "Production", ClientID: "prod-page", ClientSecret: "s", Scopes: "openid", Provider: "https://keycloak/realms/prod", MetadataURL: "https://keycloak/realms/prod/.well-known/openid-configuration", AuthorizationParams: none, TokenParams: none},
		{Server: "dev", ClientID: "page", Scopes: "openid", Provider: "https://uaa", MetadataURL: "https://uaa/about?a=b", AuthorizationParams: none, TokenParams: none},
	}; !reflect.DeepEqual(got, want) {
		t.Errorf("logins: %+v\nwant %+v", got, want)
	}
	if want := []string{
		"management.oauth_resource_servers.other has no effect, because auth_oauth2 has no resource server with that ID",
	}; !reflect.DeepEqual(s.Warnings, want) {
		t.Errorf("warnings: %q", s.Warnings)
	}
}

func TestKeysWithoutEffectCauseAWarning(t *testing.T) {
	s, err := with("raft.wal_max_size_bytes = 1", "heartbeat = 1", "nonsense = 1", "log.connection.level = debug", "log.mirroring.level = debug",
		"management.disable_stats = true", "password_hashing_module = rabbit_password_hashing_md5", "ranch_connection_max = 5").load("--lenient-config")
	want := []string{
		"/etc/rabbitmq/rabbitmq.conf:7: password_hashing_module is ignored: MD5 is supported only for the password hashes of imported users",
		"/etc/rabbitmq/rabbitmq.conf:1: raft.wal_max_size_bytes has no effect in Warren",
		"/etc/rabbitmq/rabbitmq.conf:3: unknown key nonsense",
		"/etc/rabbitmq/rabbitmq.conf:5: log.mirroring.level has no effect in Warren",
		"/etc/rabbitmq/rabbitmq.conf:6: management.disable_stats has no effect in Warren",
		"/etc/rabbitmq/rabbitmq.conf:8: ranch_connection_max has no effect in Warren: use max_connections, which refuses connections above the limit instead of making them wait",
	}
	if err != nil || !reflect.DeepEqual(s.Warnings, want) {
		t.Errorf("%q, %v", s.Warnings, err)
	}
}

func TestWhichFilesAreRead(t *testing.T) {
	both := map[string]string{
		"/etc/warren/conf.d/1.conf": "", "/etc/warren/conf.d/2.conf": "", "/etc/rabbitmq/rabbitmq.conf": "", "/etc/rabbitmq/conf.d/9.conf": "",
		"/my/rabbit.conf": "", "/my/more/a.conf": "", "/my/more/b.conf": "",
	}
	rabbitmq := map[string]string{"/etc/rabbitmq/rabbitmq.conf": "", "/etc/rabbitmq/conf.d/9.conf": ""}
	for _, c := range []struct {
		name  string
		m     machine
		flags []string
		want  []string
	}{
		{"none", machine{}, nil, nil},
		{"Warren's", machine{files: both}, nil, []string{"/etc/warren/conf.d/1.conf", "/etc/warren/conf.d/2.conf"}},
		{"RabbitMQ's without them", machine{files: rabbitmq}, nil, []string{"/etc/rabbitmq/rabbitmq.conf", "/etc/rabbitmq/conf.d/9.conf"}},
		{"none by order", machine{files: both}, []string{"--config", "none"}, nil},
		{"those that are named", machine{files: both}, []string{"--config", "/my/more,/my/rabbit.conf"}, []string{"/my/more/a.conf", "/my/more/b.conf", "/my/rabbit.conf"}},
		{"RabbitMQ's variable, without .conf", machine{map[string]string{"RABBITMQ_CONFIG_FILE": "/my/rabbit"}, both}, nil, []string{"/my/rabbit.conf", "/etc/rabbitmq/conf.d/9.conf"}},
		{"RabbitMQ's variables", machine{map[string]string{"RABBITMQ_CONFIG_FILE": "/my/rabbit.conf", "RABBITMQ_CONFIG_FILES": "/my/more"}, both}, nil,
			[]string{"/my/rabbit.conf", "/my/more/a.conf", "/my/more/b.conf"}},
	} {
		s, err := c.m.load(c.flags...)
		if err != nil || !slices.Equal(s.Files, c.want) {
			t.Errorf("%s: %q, %v; want %q", c.name, s.Files, err, c.want)
		}
	}
}

func TestIgnoredRabbitMQFilesCauseAWarning(t *testing.T) {
	const terms, variables = " is ignored: move its settings to a file in the rabbitmq.conf format", ":1: DIST_PORT has no effect in Warren"
	const advanced = "[{rabbitmq_shovel, [{shovels, [{a, []}]}]}]."
	m := machine{files: map[string]string{
		"/etc/rabbitmq/advanced.config": advanced, "/etc/rabbitmq/rabbitmq.config": "[].", "/etc/rabbitmq/rabbitmq-env.conf": "DIST_PORT=1",
		"/my/rabbit.conf": "", "/my/advanced.config": advanced, "/other/rabbit.conf": "", "/other/rabbitmq-env.conf": "DIST_PORT=1",
	}}
	const shovels = ": rabbitmq_shovel shovels is ignored; replace static shovels with dynamic ones (warrenctl set_parameter shovel)"
	usual := []string{"/etc/rabbitmq/rabbitmq.config" + terms, "/etc/rabbitmq/advanced.config" + shovels, "/etc/rabbitmq/rabbitmq-env.conf" + variables}
	for _, c := range []struct {
		there string
		flags []string
		want  []string
	}{
		{"/etc/rabbitmq/advanced.config", nil, usual}, // the warnings appear even without a rabbitmq.conf
		{"/etc/rabbitmq/conf.d/1.conf", nil, usual},
		{"/etc/rabbitmq/rabbitmq.conf", nil, usual},
		{"/my/more.conf", []string{"--config", "/my/rabbit.conf,/my/more.conf"}, []string{"/my/advanced.config" + shovels}},
		{"/other/rabbit.conf", []string{"--config", "/other"}, []string{"/other/rabbitmq-env.conf" + variables}},
		{"/other/rabbit.conf", []string{"--config", "none"}, nil},
		{"/etc/warren/warren.conf", nil, nil}, // /etc/rabbitmq is ignored if /etc/warren has a configuration file
	} {
		if _, exists := m.files[c.there]; !exists {
			m.files[c.there] = ""
		}
		if s, err := m.load(c.flags...); err != nil || !slices.Equal(s.Warnings, c.want) {
			t.Errorf("%s, %q: %q, %v; want %q", c.there, c.flags, s.Warnings, err, c.want)
		}
	}
}

func TestNoTwoSettingsShareAName(t *testing.T) {
	seen := make(map[string]bool)
	for _, row := range New().table {
		if row.Meaning == "" || (row.Flag != "" && seen[row.Flag]) || (seen[row.Key()] && row.Key() != row.Flag) {
			t.Errorf("%s, %s: %q", row.Flag, row.Key(), row.Meaning)
		}
		seen[row.Flag], seen[row.Key()] = true, true
	}
}

// testdata/rabbitmq.conf has the supported settings, and testdata/idle.conf has the ignored settings. When Warren starts or stops
// supporting a setting, move the setting to the other file.
func TestDocumentedRabbitMQSettingsAreAccepted(t *testing.T) {
	for file, counts := range map[string]bool{"testdata/rabbitmq.conf": true, "testdata/idle.conf": false} {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := with(string(text), "cluster_formation.target_cluster_size_hint = 1").load(); err != nil {
			t.Errorf("%s: %v", file, err)
		}
		for line := range strings.Lines(string(text)) { // also test each line alone, because later lines override earlier ones
			s, err := with(line, "ssl_options.certfile = c", "ssl_options.keyfile = k", "cluster_formation.target_cluster_size_hint = 1", "default_policies.operator.limits.expires = 1").load()
			warned := slices.ContainsFunc(s.Warnings, func(w string) bool { return strings.HasPrefix(w, "/etc/rabbitmq/rabbitmq.conf:1: ") })
			if !strings.HasPrefix(line, "#") && (err != nil || warned == counts) {
				t.Errorf("%s: %s: %v, %q", file, strings.TrimSpace(line), err, s.Warnings)
			}
		}
	}
}

func TestRabbitMQVariablesKeepTheirMeaning(t *testing.T) {
	m := machine{
		environment: map[string]string{
			"RABBITMQ_NODENAME": "rabbit@pod-1.rabbit.ns", "RABBITMQ_DEFAULT_USER": "a", "RABBITMQ_DEFAULT_PASS_FILE": "/pass", "RABBITMQ_DEFAULT_VHOST": "v", "RABBITMQ_USERNAME": "bitnami", "RABBITMQ_PASSWORD": "bitnami",
			"RABBITMQ_ERLANG_COOKIE": "short", "RABBITMQ_LOG_BASE": "/log", "RABBITMQ_LOGS": "x.log", "RABBITMQ_LOG": "connection=error,debug,+json,channel,raft=debug", "RABBITMQ_NODE_IP_ADDRESS": "127.0.0.1",
		},
		files: map[string]string{"/pass": "b\n", "/etc/rabbitmq/rabbitmq.conf": "default_user = c\nlog.file.level = error\nlog.queue.level = none\nlog.channel.level = error"},
	}
	s, err := m.load()
	if err != nil {
		t.Fatal(err)
	}
	n := s.Node
	if n.Name != "rabbit@pod-1.rabbit.ns" || n.First.User != "a" || n.First.Password != "b" || n.First.VHost != "v" || n.Secret != "" || n.Listen != "127.0.0.1:5672" ||
		s.log.File.Name != "/log/x.log" || s.log.OnConsole != (logs.Output{Level: slog.LevelDebug, JSON: true}) ||
		!maps.Equal(s.log.Categories, map[string]slog.Level{"connection": slog.LevelError, "channel": slog.LevelInfo, "queue": logs.None}) {
		t.Errorf("%+v\n%+v", n, s.log)
	}
	if len(s.Warnings) != 2 || s.Warnings[0] != "RABBITMQ_LOG: raft=debug has no effect in Warren" || !strings.HasPrefix(s.Warnings[1], "RABBITMQ_ERLANG_COOKIE is too short") {
		t.Errorf("%q", s.Warnings)
	}
}

func TestNodeNameDefaultsToTheLocalHost(t *testing.T) {
	host, err := HostName()
	if err != nil {
		t.Fatal(err)
	}
	s, err := machine{environment: map[string]string{"RABBITMQ_NODENAME": "hare"}}.load()
	if err != nil || s.Node.Name != "hare@"+host {
		t.Errorf("%q, %v", s.Node.Name, err)
	}
}

func TestAutoAddressMeansAllInterfaces(t *testing.T) {
	s, err := machine{environment: map[string]string{"RABBITMQ_NODE_IP_ADDRESS": "auto"}}.load()
	if err != nil || s.Node.Listen != ":5672" {
		t.Errorf("%q, %v", s.Node.Listen, err)
	}
}

func TestVariablesWithoutEffectCauseAWarning(t *testing.T) {
	m := machine{environment: map[string]string{
		"RABBITMQ_ADVANCED_CONFIG_FILE": "/a.config", "RABBITMQ_MOTD_FILE": "/m", "RABBITMQ_MANAGEMENT_SSL_KEYFILE": "/k", "RABBITMQ_USE_LONGNAME": "",
		"RABBITMQ_DIST_PORT": "25672", "RABBITMQ_FEATURE_FLAGS": "f", "RABBITMQ_QUORUM_DIR": "/q",
		"RABBITMQ_SERVICE_HOST": "10.0.0.1", // Kubernetes injects this variable for a Service named rabbitmq
	}}
	s, err := m.load()
	if err != nil {
		t.Fatal(err)
	}
	want := []string{
		"RABBITMQ_ADVANCED_CONFIG_FILE is ignored, because it names no file", "RABBITMQ_DIST_PORT has no effect in Warren",
		"RABBITMQ_FEATURE_FLAGS has no effect in Warren",
		"RABBITMQ_MOTD_FILE has no effect in Warren", "RABBITMQ_QUORUM_DIR has no effect in Warren",
		"RABBITMQ_MANAGEMENT_SSL_KEYFILE has no effect in Warren; use the management.ssl keys in the configuration file",
	}
	if !slices.Equal(s.Warnings, want) {
		t.Errorf("%q, want %q", s.Warnings, want)
	}
}

func TestDataDirectoryFollowsRabbitMQVariables(t *testing.T) {
	for _, c := range []struct {
		environment map[string]string
		want        string
	}{
		{nil, "data/n"},
		{map[string]string{"RABBITMQ_MNESIA_BASE": "/base"}, "/base/n"},
		{map[string]string{"RABBITMQ_MNESIA_BASE": "/base", "RABBITMQ_MNESIA_DIR": "/dir"}, "/dir"},
		{map[string]string{"RABBITMQ_MNESIA_BASE": "/base", "WARREN_DATA": "/own"}, "/own"},
	} {
		s, err := machine{environment: c.environment}.load("--name", "n")
		if err != nil || s.Node.DataDir != c.want {
			t.Errorf("%v: %q, %v; want %q", c.environment, s.Node.DataDir, err, c.want)
		}
	}
}

// Every other file overrides the defaults of the container image.
func TestConfigFilesOverrideContainerImageDefaults(t *testing.T) {
	m := machine{files: map[string]string{imageDefaults: "loopback_users.guest = false\nheartbeat = 10"}}
	if s, err := m.load(); err != nil || len(s.Node.LoopbackUsers) > 0 || s.Node.LoopbackUsers == nil || len(s.Files) > 0 {
		t.Errorf("%q of the files %q, %v", s.Node.LoopbackUsers, s.Files, err)
	}
	m.files["/etc/rabbitmq/rabbitmq.conf"] = "loopback_users.admin = true\nheartbeat = 20"
	if s, err := m.load(); err != nil || !slices.Equal(s.Node.LoopbackUsers, []string{"admin"}) || s.Node.Heartbeat != 20*time.Second {
		t.Errorf("%q, %v, %v", s.Node.LoopbackUsers, s.Node.Heartbeat, err)
	}
}

func TestUnusedVolumeCausesAWarning(t *testing.T) {
	for data, want := range map[string]int{"/var/lib/warren": 1, "/var/lib/rabbitmq/mnesia": 0, "/var/lib/rabbitmq": 0} {
		m := machine{files: map[string]string{"/proc/self/mountinfo": "36 35 98:0 /volume /var/lib/rabbitmq rw - ext4 /dev/root rw\n"}}
		if s, err := m.load("--data", data); err != nil || len(s.Warnings) != want {
			t.Errorf("%s: %q, %v", data, s.Warnings, err)
		}
	}
}
