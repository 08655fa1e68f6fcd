// This test starts dozens of nodes, which takes too long for the first tier.

//go:build system

package config

import (
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/broker/tlsfiles/tlstest"
	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/test/ports"
)

// setup maps the names of files in /etc/rabbitmq to their contents. $CERT, $KEY, $CA and $LISTS stand for real paths, and $GOSSIP for the node's address.
type setup map[string]string

const unreadable = "this file cannot be read"

func terms(sections string) setup { return setup{"advanced.config": "[{" + sections + "}]."} }
func keys(text ...string) setup   { return setup{"rabbitmq.conf": strings.Join(text, "\n")} }
func script(text string) setup    { return setup{"rabbitmq-env.conf": text} }

func (f setup) and(more setup) setup {
	all := maps.Clone(f)
	maps.Copy(all, more)
	return all
}

const (
	mutualOptions = `{certfile, "$CERT"}, {keyfile, "$KEY"}, {cacertfile, "$CA"}, {verify, verify_peer}`
	tlsListener   = `{ssl_listeners, [{"127.0.0.1", 0}]}`
	tlsKeys       = "listeners.ssl.1 = 127.0.0.1:0\nssl_options.certfile = $CERT\nssl_options.keyfile = $KEY\nssl_options.cacertfile = $CA"
	mutualKeys    = tlsKeys + "\nssl_options.verify = verify_peer"
	listKeys      = "ssl_options.crl_sources.1 = dir\nssl_options.crl_sources.1.path = $LISTS"
	secretKey     = "secret = 0123456789abcdef"
)

func tlsTerms(options string) setup {
	return terms("rabbit, [" + tlsListener + ", {ssl_options, [" + mutualOptions + options + "]}]")
}

// remedies has a refused configuration for each remedy, a part of that remedy, and the configuration of an operator who has followed it.
var remedies = []struct {
	refused  setup
	remedy   string
	followed setup
}{
	{tlsTerms(", {cacerts, [<<1>>]}"), "name it in cacertfile; then remove the key", tlsTerms("")},
	{tlsTerms(", {cert, <<1>>}"), "name them in certfile and keyfile; then remove the key", tlsTerms("")},
	{keys("auth_http.ssl_options.sni = a"), "as the host of its URL; then remove the key", keys()},
	{tlsTerms(", {verify_fun, {a, b}}"), "see allow_partial_chain; then remove the key", tlsTerms("").and(keys("ssl_options.allow_partial_chain = true"))},
	{tlsTerms(`, {sni_hosts, [{"a", []}]}`), "all host names; then remove the key", tlsTerms("")},
	{tlsTerms(", {eccs, [secp384r1]}"), "so limit versions and ciphers; then remove the key", tlsTerms(", {versions, ['tlsv1.3']}")},
	{terms("crypto, [{fips_mode, true}]"), "in the TLS options; then remove the key", tlsTerms(", {versions, ['tlsv1.3']}")},
	{terms("rabbit, [{tcp_listeners, [0]}, {tcp_listen_options, [{ip, loopback}]}]"), "an explicit IP address",
		terms(`rabbit, [{tcp_listeners, [{"127.0.0.1", 0}]}, {tcp_listen_options, [{ip, loopback}]}]`)},
	{terms("rabbit, [{tcp_listen_options, [{ipv6_v6only, true}]}]"), "an explicit IP address; then remove the key", keys()},
	{terms("rabbitmq_stream, [{ssl_listen_options, [{verify, verify_peer}]}]"), "in ssl_options; then remove the key", tlsTerms("")},
	{keys("queue_types.stream.enabled = false"), "configure permission; then remove the key", keys("default_permissions.configure = ^a")},
	{keys("runtime_parameters.limits.shovel = 1"), "policymaker; then remove the key", keys()},
	{keys("prevent_startup_if_node_was_reset = true"), "in seeds and set expect = 0",
		keys("prevent_startup_if_node_was_reset = true", "expect = 0", "seeds = $GOSSIP")},
	{terms("rabbit, [{message_interceptors, [{mine, #{a => 1}}]}]"), "relies on this one; then remove the key", keys()},
	{terms("rabbitmq_shovel, [{shovels, [{a, []}]}]"), "set_parameter shovel); then remove the key", terms("rabbitmq_shovel, []")},
	{terms("rabbitmq_shovel, [{operating_mode, library}]"), "that must not; then remove the key", terms("rabbitmq_shovel, []")},
	{terms("rabbitmq_auth_backend_ldap, [{vhost_acess_query, {constant, false}}]"), "the parameter's correct name",
		terms("rabbitmq_auth_backend_ldap, [{vhost_access_query, {constant, false}}]")},

	{tlsTerms(", {dept, 1}"), "check its spelling", tlsTerms(", {depth, 1}")},
	{terms("rabbitmq_mqtt, [{allow_anonymous, no}]"), "correct the value", terms("rabbitmq_mqtt, [{allow_anonymous, false}]")},
	{tlsTerms(", {versions, [tlsv1]}"), "add a supported value", tlsTerms(", {versions, [tlsv1, 'tlsv1.2']}")},
	{terms("ssl, [{protocol_version, [tlsv1]}]"), "add a supported value", terms("ssl, [{protocol_version, [tlsv1, 'tlsv1.3']}]")},
	{keys(mutualKeys, "ssl_options.crl_check = true"), "set ssl_options.crl_sources.1 to dir", keys(mutualKeys, "ssl_options.crl_check = true", listKeys)},
	{tlsTerms(", {crl_check, peer}"), "add {crl_cache,", tlsTerms(`, {crl_check, peer}, {crl_cache, {ssl_crl_hash_dir, {internal, [{dir, "$LISTS"}]}}}`)},
	{keys(mutualKeys, "ssl_options.crl_sources.1 = http"), "replace this source with one of the type dir", keys(mutualKeys, listKeys)},
	{keys(tlsKeys, "trust_store.directory = /a"), "set ssl_options.verify = verify_peer", keys(mutualKeys, "trust_store.directory = /a")},
	{keys(tlsKeys).and(setup{"enabled_plugins": "[rabbitmq_trust_store]."}), "set ssl_options.verify = verify_peer",
		keys(mutualKeys).and(setup{"enabled_plugins": "[rabbitmq_trust_store]."})},
	{terms(`rabbitmq_management, [{load_definitions, "/b.json"}]`).and(keys("load_definitions = /a.json")), "and remove this key",
		keys("load_definitions = /etc/rabbitmq/definitions").and(setup{"definitions/a.json": "{}", "definitions/b.json": "{}"})},
	{keys("heartbeat = 1").and(setup{"rabbitmq.config": "[{rabbit, [{heartbeat, 2}]}]."}), "remove the file that is out of date", keys("heartbeat = 1")},

	{script(unreadable), "let the node's user read it", script("A=1")},
	{script(". /more"), "replace this line with that file's assignments", script("A=1")},
	{script("NODE_IP_ADDRESS=$(address)").and(keys("listeners.tcp.1 = 0")), "assign it a plain value", script("NODE_IP_ADDRESS=127.0.0.1\nNODE_PORT=0")},
	{script("CONFIG_FILE=/etc/rabbitmq/other.conf").and(keys("heartbeat = 1")).and(setup{"other.conf": "listeners.tcp.1 = 127.0.0.1:0"}),
		"remove /etc/rabbitmq/rabbitmq.conf", script("CONFIG_FILE=/etc/rabbitmq/other.conf").and(setup{"other.conf": "listeners.tcp.1 = 127.0.0.1:0"})},
	{script(`SERVER_START_ARGS="-config /more"`), "and remove the argument", script(`SERVER_START_ARGS=""`).and(keys("heartbeat = 1"))},
	{script(`SERVER_START_ARGS="-rabbit cluster_name a b"`), "check its spaces", script(`SERVER_START_ARGS='-rabbit cluster_name "a b"'`)},
	{script(`SERVER_START_ARGS="-proto_dist inet_tls"`).and(keys(secretKey)), "set cluster_cert, cluster_key and cluster_ca",
		script(`SERVER_START_ARGS="-proto_dist inet_tls"`).and(keys(secretKey, "cluster_cert = $CERT", "cluster_key = $KEY", "cluster_ca = $CA"))},
}

// checkIn loads and checks the files for a node on loopback. dir has its certificates and its data.
func (f setup) checkIn(dir, gossip string) (*Settings, error) {
	paths := strings.NewReplacer("$CERT", dir+"/cert.pem", "$KEY", dir+"/key.pem", "$CA", dir+"/ca.pem", "$LISTS", dir+"/lists", "$GOSSIP", gossip)
	m := machine{files: make(map[string]string), environment: map[string]string{
		"WARREN_NAME": "n", "WARREN_DATA": dir + "/data", "WARREN_GOSSIP": gossip, "WARREN_PEER": "127.0.0.1:0",
		"WARREN_MANAGEMENT": "none", "WARREN_METRICS": "none", "RABBITMQ_NODE_PORT_NUMBER": "127.0.0.1:0", // any other source overrides this address
	}}
	for name, text := range f {
		m.files["/etc/rabbitmq/"+name] = paths.Replace(text)
	}
	from := m.sources()
	from.Read = func(file string) ([]byte, error) {
		if m.files[file] == unreadable {
			return nil, fs.ErrPermission
		}
		return m.sources().Read(file)
	}
	s := New()
	if err := s.Load(from); err != nil {
		return s, err
	}
	return s, s.Check()
}

func TestFollowingARemedyStartsTheNode(t *testing.T) {
	var seen []string
	for _, c := range remedies {
		t.Run(c.remedy, func(t *testing.T) {
			dir := t.TempDir()
			tlstest.NewCA(t).Write(t, tlsfiles.Files{Cert: dir + "/cert.pem", Key: dir + "/key.pem", CA: dir + "/ca.pem"}, "n", time.Now())
			gossip, err := ports.Address()
			first, errFirst := keys().checkIn(dir, gossip)
			if err := errors.Join(err, errFirst, os.Mkdir(filepath.Join(dir, "lists"), 0o700)); err != nil {
				t.Fatal(err)
			}
			whileRunning(t, first, func(*node.Node) {}) // as in an upgrade, the node has data
			_, err = c.refused.checkIn(dir, gossip)
			if err == nil || !strings.Contains(err.Error(), c.remedy) || !strings.Contains(err.Error(), "waived_keys") {
				t.Fatalf("got %v, want a refusal with this remedy", err)
			}
			seen = append(seen, err.Error())
			s, err := c.followed.checkIn(dir, gossip)
			if err != nil {
				t.Fatal(err)
			}
			whileRunning(t, s, func(*node.Node) {})
		})
	}
	for _, r := range restrictions {
		if !slices.ContainsFunc(seen, func(text string) bool { return strings.Contains(text, r.remedy) }) {
			t.Errorf("no case follows the remedy for %s", r.keys)
		}
	}
}
