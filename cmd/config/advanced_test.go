package config

import (
	"io/fs"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/cmd/encrypted"
)

const advancedPath = "/etc/rabbitmq/advanced.config"

// withAdvanced returns a machine with an advanced.config, and with the lines in its rabbitmq.conf.
func withAdvanced(text string, lines ...string) machine {
	m := with(lines...)
	m.files[advancedPath] = text
	return m
}

// check loads and checks the settings, as the server does.
func (m machine) check(flags ...string) (*Settings, error) {
	s, err := m.load(append(flags, "--name=n")...)
	if err == nil {
		err = s.Check()
	}
	return s, err
}

func hasWarning(s *Settings, part string) bool {
	return strings.Contains(strings.Join(s.Warnings, "\n"), part)
}

// sameMeaning has sections of advanced.config, and the lines of rabbitmq.conf that mean the same, separated by semicolons.
var sameMeaning = []struct{ terms, lines string }{
	{`{rabbit, [{tcp_listeners, [5673, {"127.0.0.1", 1}, {{127,0,0,2}, 2}, {{0,0,0,0,0,0,0,1}, 3, inet6}, {"auto", 4}]}]}`,
		"listeners.tcp.1 = 5673; listeners.tcp.2 = 127.0.0.1:1; listeners.tcp.3 = 127.0.0.2:2; listeners.tcp.4 = [::1]:3; listeners.tcp.5 = 4"},
	{`{rabbit, [{tcp_listeners, []}, {ssl_listeners, [5671]}, {ssl_options, [{certfile, "c"}, {keyfile, <<"k">>}, {cacertfile, [$c, $a]},
		{verify, verify_peer}, {fail_if_no_peer_cert, false}, {versions, ['tlsv1.2', 'tlsv1.1']}, {honor_cipher_order, true}]}]}`,
		"listeners.tcp = none; listeners.ssl.1 = 5671; ssl_options.certfile = c; ssl_options.keyfile = k; ssl_options.cacertfile = ca;" +
			"ssl_options.verify = verify_peer; ssl_options.fail_if_no_peer_cert = false; ssl_options.versions.1 = tlsv1.2"},
	{`{rabbit, [{ssl_options, [{ciphers, [{ecdhe_rsa, aes_256_gcm, aead, sha384}, #{key_exchange => any, cipher => aes_128_gcm, mac => aead, prf => sha256}]}]}]}`,
		"ssl_options.ciphers.1 = TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384; ssl_options.ciphers.2 = TLS_AES_128_GCM_SHA256"},
	{`{rabbit, [{ssl_options, [{crl_check, peer}, {crl_cache, {ssl_crl_hash_dir, {internal, [{dir, "/lists"}]}}}]}]}`,
		"ssl_options.crl_check = peer; ssl_options.crl_sources.1 = dir; ssl_options.crl_sources.1.path = /lists"},
	{`{rabbit, [{auth_mechanisms, ['EXTERNAL', 'GSSAPI']}, {ssl_cert_login_from, common_name}, {anonymous_login_user, none}]}`,
		"auth_mechanisms.1 = EXTERNAL; ssl_cert_login_from = common_name; anonymous_login_user = none"},
	{`{rabbit, [{auth_backends, [{rabbit_auth_backend_ldap, [rabbit_auth_backend_internal]}, rabbit_auth_backend_http]}]}`,
		"auth_backends.1.authn = rabbit_auth_backend_ldap; auth_backends.1.authz = rabbit_auth_backend_internal; auth_backends.2 = rabbit_auth_backend_http"},
	{`{rabbit, [{default_pass, []}, {default_user, list_to_binary(os:getenv("ABSENT", "a" ++ "b"))}, {consumer_timeout, 2 * timer:seconds(1)}]}`,
		"default_pass = ''; default_user = ab; consumer_timeout = 2000"},
	{`{rabbit, [{default_users, [{<<"m">>, [{<<"tags">>, [a, b]}, {<<"write">>, "^$"}]}]}, {default_consumer_prefetch, {false, 5}}]}`,
		"default_users.m.tags = a,b; default_users.m.write = ^$; default_prefetch = 5"},
	{`{rabbit, [{cluster_nodes, {['rabbit@127.0.0.1'], disc}}, {tcp_listen_options, [binary, {backlog, 9}, {linger, {true, 0}}, {raw, 6, 5, <<30:32/native>>}]}]}`,
		"cluster_formation.classic_config.nodes.1 = rabbit@127.0.0.1; tcp_listen_options.backlog = 9"},
	{`{rabbit, [{message_interceptors, [{rabbit_msg_interceptor_timestamp, #{incoming => true, overwrite => true, outgoing => true}}]}]}`,
		"message_interceptors.incoming.set_header_timestamp.overwrite = true; message_interceptors.outgoing.timestamp.enabled = true"},
	{`{rabbit, [{log, [{file, [{file, "x.log"}, {count, 2}, {formatter, {rabbit_logger_json_fmt, #{}}}]}, {console, [{enabled, false}]}]}]},
		{syslog, [{dest_host, {127,0,0,2}}, {protocol, {rfc5424, tls, [{cacertfile, "ca"}]}}]}`,
		"log.file = x.log; log.file.rotation.count = 2; log.file.formatter = json; log.console = false; log.syslog.ip = 127.0.0.2;" +
			"log.syslog.protocol = rfc5424; log.syslog.transport = tls; log.syslog.ssl_options.cacertfile = ca"},
	{`{rabbitmq_auth_backend_ldap, [{servers, ["a", "b"]}, {other_bind, {"cn=a", "b"}}, {dn_lookup_bind, anon},
		{vhost_access_query, {in_group, "cn=${vhost}"}}, {resource_access_query, {'not', {match, "${name}", "^a\\.\""}}},
		{topic_access_query, {constant, false}}, {tag_queries, [{management, {constant, true}}]},
		{ssl_options, [{server_name_indication, "c"}, {cacerts, public_key:cacerts_get()},
			{customize_hostname_check, [{match_fun, public_key:pkix_verify_hostname_match_fun(https)}]}]}]}`,
		`auth_ldap.servers.1 = a; auth_ldap.servers.2 = b; auth_ldap.other_bind.user_dn = cn=a; auth_ldap.other_bind.password = b; auth_ldap.dn_lookup_bind = anon;
		auth_ldap.queries.vhost_access = {in_group, "cn=${vhost}"}; auth_ldap.queries.resource_access = {'not', {match, "${name}", "^a\\.\""}};
		auth_ldap.queries.topic_access = {constant, false}; auth_ldap.queries.tags = [{management, {constant, true}}];
		auth_ldap.ssl_options.sni = c; auth_ldap.ssl_options.hostname_verification = wildcard`},
	{`{rabbitmq_auth_backend_oauth2, [{scope_aliases, #{<<"api://a.b">> => [<<"x">>, <<"y">>]}}, {resource_servers, #{<<"api://c">> => [{extra_scopes_source, <<"roles">>}]}},
		{key_config, [{jwks_url, "https://a"}, {peer_verification, verify_none}, {algorithms, [<<"RS256">>]}]}]}`,
		"auth_oauth2.scope_aliases.1.alias = api://a.b; auth_oauth2.scope_aliases.1.scope = x y; auth_oauth2.resource_servers.1.id = api://c;" +
			"auth_oauth2.resource_servers.1.additional_scopes_key = roles; auth_oauth2.jwks_uri = https://a; auth_oauth2.https.verify = verify_none; auth_oauth2.algorithms.1 = RS256"},
	{`{rabbitmq_management, [{listener, [{port, 1}, {ip, {127,0,0,1}}, {ssl, true}, {ssl_opts, [{verify, verify_peer}]}]}, {disable_basic_auth, true}]}`,
		"management.ssl.port = 1; management.ssl.ip = 127.0.0.1; management.ssl.verify = verify_peer; management.disable_basic_auth = true"},
	{`{rabbitmq_prometheus, [{tcp_config, []}, {ssl_config, [{port, 1}, {ssl_opts, [{verify, verify_peer}]}]}, {authentication, [{enabled, true}]}]}`,
		"prometheus.ssl.port = 1; prometheus.ssl.verify = verify_peer; prometheus.authentication.enabled = true"},
	{`{rabbitmq_mqtt, [{allow_anonymous, false}, {default_user, <<"b">>}, {tcp_listeners, []}]}, {rabbitmq_stomp, [{default_user, []}]}, {rabbitmq_web_mqtt, [{tcp_config, []}]}`,
		"mqtt.allow_anonymous = false; mqtt.listeners.tcp = none; stomp.default_user = ''; stomp.default_pass = ''; web_mqtt.tcp.listener = none"},
	{`{rabbit, [{heartbeat, 1}]}, {rabbitmq_prometheus, [{tcp_config, []}]}, {notes, [{text, <<"a\nb">>}]}, {rabbit, [{channel_max, 1}, {channel_max, 2}]}`, "channel_max = 2"},
}

func TestAdvancedConfigMeansWhatItsKeysMean(t *testing.T) {
	for _, c := range sameMeaning {
		got, err := withAdvanced("[" + c.terms + "].").load()
		want, errWant := with(strings.Split(c.lines, ";")...).load()
		if err != nil || errWant != nil {
			t.Errorf("%s: %v; as keys: %v", c.terms, err, errWant)
			continue
		}
		for i, row := range got.table {
			if a, b := row.Value.String(), want.table[i].Value.String(); a != b {
				t.Errorf("%s: %s = %q, want %q", c.terms, row.Key(), a, b)
			}
		}
	}
}

func TestParameterReplacesAllItsKeys(t *testing.T) {
	m := withAdvanced("[{rabbit, [{tcp_listeners, [1]},\n{ssl_options, [\n{depth, 1}]}]}, {rabbitmq_management, [{ssl_config, [{port, 2}]}]}].",
		"listeners.tcp.default = 3", "ssl_options.verify = verify_peer", "ssl_options.allow_partial_chain = true", "management.tcp.port = 4")
	s, err := m.load()
	if n := s.Node; err != nil || n.Listen != ":1" || n.TLS.ClientCerts != tlsfiles.NoClientCerts || !n.TLS.PartialChain || n.Management.Listen != ":4" {
		t.Errorf("listener %q, TLS %+v, management %q: %v", n.Listen, n.TLS, n.Management.Listen, err)
	}
	if !hasWarning(s, "rabbitmq.conf:2: ssl_options.verify has no effect, because rabbit.ssl_options in "+advancedPath+":2") || s.row("tls-depth").source != advancedPath+":3" {
		t.Errorf("the depth is from %s; warnings: %q", s.row("tls-depth").source, s.Warnings)
	}
}

func TestEncryptedValuesAndInlineKeysApplyAndStayHidden(t *testing.T) {
	secret, err := encrypted.Key{Passphrase: "sesame", Cipher: "aes_256_cbc", Hash: encrypted.DefaultHash, Iterations: 1}.Encrypt(encrypted.Term{Text: "hunter2"})
	if err != nil {
		t.Fatal(err)
	}
	secret = strings.TrimPrefix(secret, encrypted.Prefix)
	m := withAdvanced(`[{rabbit, [{default_user, {encrypted, <<"`+secret+`">>}}, {config_entry_decoder, [{passphrase, {file, "/p"}}, {cipher, aes_256_cbc}]}]},
		{rabbitmq_auth_backend_oauth2, [{key_config, [{signing_keys, #{<<"a.b">> => {map, #{<<"kty">> => <<"MAC">>, <<"value">> => <<"hunter2">>}}}}]}]}].`,
		"default_pass = encrypted:"+secret)
	m.files["/p"] = "sesame\r\nmore"
	s, err := m.load()
	if key := s.Node.Auth.OAuth2.Providers[""].Keys["a.b"]; err != nil || s.Node.First.User != "hunter2" || s.Node.First.Password != "hunter2" || !reflect.DeepEqual(key, []byte("hunter2")) {
		t.Errorf("default user %+v, key %q: %v", s.Node.First, key, err)
	}
	for _, e := range s.Effective() {
		if strings.Contains(e.Value, "hunter2") {
			t.Errorf("%s is shown", e.Key)
		}
	}
}

func TestUnusableFileOfTermsStopsTheNode(t *testing.T) {
	for text, want := range map[string]string{
		"[{rabbit, [{heartbeat, 5},\n {default_pass, Hunter2}]}].": ":2: invalid or unsupported Erlang syntax",
		"[{rabbit, [\n{default_pass, \"Hunter2}\n]}].":             ":2: invalid or unsupported Erlang syntax",
		"[].\n[].":                          ":2: invalid or unsupported Erlang syntax",
		"% comment\r[\r{rabbit, [other]}].": ":3: the file must have the form",
		`["/etc/more.config"].`:             ":1: the file must have the form",
	} {
		if _, err := withAdvanced(text).load("--lenient-config"); err == nil || !strings.Contains(err.Error(), advancedPath+want) || strings.Contains(err.Error(), "Hunter2") {
			t.Errorf("%q: got %v, want %q and no secret", text, err, want)
		}
	}
	from := with().sources()
	read := from.Read
	from.Read = func(file string) ([]byte, error) {
		if file == advancedPath {
			return nil, &fs.PathError{Op: "open", Path: file, Err: fs.ErrPermission}
		}
		return read(file)
	}
	if err := New().Load(from); err == nil || !strings.Contains(err.Error(), advancedPath) {
		t.Errorf("with an unreadable file: %v", err)
	}
}

func TestFilesOfTermsAreFoundWhereRabbitMQFindsThem(t *testing.T) {
	for _, c := range []struct{ file, variable, value string }{
		{advancedPath, "RABBITMQ_CONFIG_FILE", "/other/rabbitmq.conf"},
		{"/other/advanced.config", "RABBITMQ_CONFIG_FILE", "/other/rabbitmq"},
		{"/more.config", "RABBITMQ_ADVANCED_CONFIG_FILE", "/more"},
		{"/etc/rabbitmq/rabbitmq.config", "", ""},
		{"/my/broker.config", "RABBITMQ_CONFIG_FILE", "/my/broker"},
		{"/my/rabbitmq.config", "WARREN_CONFIG", "/my"},
		{"/my/advanced.config", "WARREN_CONFIG", "/my/advanced.config"},
	} {
		m := machine{map[string]string{c.variable: c.value}, map[string]string{"/other/rabbitmq.conf": "", c.file: "[{rabbit, [{tcp_listeners, [1]}]}]."}}
		if s, err := m.load(); err != nil || s.Node.Listen != ":1" || !slices.Contains(s.Files, c.file) || len(s.Warnings) > 0 {
			t.Errorf("%v: listener %q from %q: %v, %q", c, s.Node.Listen, s.Files, err, s.Warnings)
		}
	}
}

func TestRestrictedAddressesStayRestricted(t *testing.T) {
	m := withAdvanced(`[{kernel, [{inet_dist_use_interface, {127,0,0,2}}]}, {rabbit, [{tcp_listeners, [{"127.0.0.1", 1}]}]}].`, "secret = 0123456789abcdef", "peer = :2")
	m.environment = map[string]string{"RABBITMQ_NODE_PORT": "5672"}
	s, err := m.load()
	if n := s.Node; err != nil || n.Gossip != "127.0.0.2:7946" || n.Peer != "127.0.0.2:2" || n.Listen != "127.0.0.1:1" {
		t.Errorf("gossip %q, peer %q, AMQP %q: %v", n.Gossip, n.Peer, n.Listen, err)
	}
	if s, err := with("distribution.listener.interface = 192.0.2.1").load(); err != nil || s.Node.Peer != "127.0.0.1:7947" {
		t.Errorf("without a secret: peer %q: %v", s.Node.Peer, err)
	}
}
