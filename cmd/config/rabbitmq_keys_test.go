package config

import (
	"crypto/tls"
	"log/slog"
	"net/netip"
	"reflect"
	"slices"
	"testing"
	"time"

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
	"github.com/warrenmq/warren/cmd/logs"
	"github.com/warrenmq/warren/cmd/node"
)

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
