package config

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/warrenmq/warren/cluster/security"
	"github.com/warrenmq/warren/cmd/conf"
)

const bitnamiCookie = "RABBITMQ_ERL_COOKIE"

// bitnamiVariable maps variables of Bitnami's image to one setting.
type bitnamiVariable struct {
	names, flag string // the names are space separated, and lack the prefix RABBITMQ_
	// text builds the setting's value from the values of the variables. An empty result sets nothing. If text is nil, the one value is used as is.
	text func(v []string) (string, error)
}

var bitnamiVariables = []bitnamiVariable{
	{"NODE_NAME", "name", func(v []string) (string, error) { return fullNodeName(v[0]) }},
	{"NODE_PORT_NUMBER", "listen", nil},
	{"MANAGEMENT_BIND_IP MANAGER_BIND_IP MANAGEMENT_PORT_NUMBER MANAGER_PORT_NUMBER", "management", func(v []string) (string, error) {
		return net.JoinHostPort(cmp.Or(v[0], v[1]), cmp.Or(v[2], v[3], "15672")), nil
	}},
	{"CLUSTER_PARTITION_HANDLING", partitionHandling, func(v []string) (string, error) {
		mode, _, _ := strings.Cut(v[0], ",") // older images take an Erlang tuple for pause_if_all_down
		return strings.Trim(mode, "{ "), nil
	}},
	{"PLUGINS", "enabled-plugins", nil},
	{"LOAD_DEFINITIONS DEFINITIONS_FILE", "definitions", func(v []string) (string, error) {
		if load, err := yesOrNo(cmp.Or(v[0], "no")); !load {
			return "", err
		}
		return cmp.Or(v[1], "/app/load_definition.json"), nil
	}},
	{"VM_MEMORY_HIGH_WATERMARK", "memory-watermark", func(v []string) (string, error) {
		if percent, err := strconv.ParseFloat(strings.TrimSuffix(v[0], "%"), 64); err == nil && strings.HasSuffix(v[0], "%") {
			return strconv.FormatFloat(percent/100, 'f', -1, 64), nil
		}
		return v[0], nil
	}},
	{"DISK_FREE_ABSOLUTE_LIMIT", "disk-free-limit", nil},
	{"DISK_FREE_RELATIVE_LIMIT", "disk-free-limit", func(v []string) (string, error) {
		return diskFree([]conf.Setting{{Key: "disk_free_limit.relative", Value: v[0]}}), nil
	}},
	{"SSL_CACERT_FILE", "tls-ca", nil},
	{"SSL_CERT_FILE", "tls-cert", nil},
	{"SSL_KEY_FILE", "tls-key", nil},
}

// fromBitnami applies the variables of Bitnami's image. They only replace defaults, so they cannot undo a restriction from another source.
func (s *Settings) fromBitnami(from conf.Sources) (errs error) {
	if s.plain == nil {
		return nil
	}
	for _, v := range bitnamiVariables {
		errs = errors.Join(errs, s.applyBitnami(v, from))
	}
	return errors.Join(errs, s.bitnamiTLSPort(from), s.bitnamiWebAccess(from))
}

func (s *Settings) applyBitnami(v bitnamiVariable, from conf.Sources) error {
	var values, given []string
	for name := range strings.FieldsSeq(v.names) {
		value, found, err := variable("RABBITMQ_"+name, v.flag, from)
		if err != nil {
			return err
		}
		if values = append(values, value); value != "" {
			given = append(given, found)
		}
	}
	if len(given) == 0 {
		return nil
	}
	row, source, text := s.row(v.flag), strings.Join(given, " with "), values[0]
	if v.text != nil {
		var err error
		if text, err = v.text(values); err != nil {
			return fmt.Errorf("%s: %w", source, err)
		}
	}
	switch {
	case text == "":
	case !s.isSet(v.flag):
		return row.set(text, source, row.Key())
	case text != row.Value.String():
		s.warn("%s is ignored, because %s takes precedence", source, row.source)
	}
	return nil
}

// bitnamiTLSPort opens the TLS listener if a variable provides the certificate.
func (s *Settings) bitnamiTLSPort(from conf.Sources) error {
	cert, row := s.row("tls-cert").source, s.row("tls-listen")
	if !strings.HasPrefix(cert, "RABBITMQ_SSL_CERT") || (s.isSet("tls-listen") && row.source != cert) {
		return nil
	}
	port, name, err := variable("RABBITMQ_NODE_SSL_PORT_NUMBER", row.Key(), from)
	if port == "" {
		port, name = "5671", cert
	}
	return errors.Join(err, row.set(":"+port, name, "listeners.ssl.default"))
}

// bitnamiWebAccess can restrict the default user to loopback connections. It never lifts that restriction.
func (s *Settings) bitnamiWebAccess(from conf.Sources) error {
	const name = "RABBITMQ_MANAGEMENT_ALLOW_WEB_ACCESS"
	value, _ := from.Environment(name)
	if value == "" {
		return nil
	}
	users, user := s.Node.LoopbackUsers, s.Node.First.User
	switch allowed, err := yesOrNo(value); {
	case err != nil:
		return fmt.Errorf("%s: %w", name, err)
	case allowed && slices.Contains(users, user):
		s.warn("%s is ignored, because loopback_users restricts the user %q; change that setting", name, user)
	case !allowed && !slices.Contains(users, user):
		return s.row("loopback-users").set(strings.Join(append(slices.Clone(users), user), ","), name, "loopback_users")
	}
	return nil
}

// joinAsBitnami applies the cookie and the node to join. Earlier releases ignored them, and an existing node must not gain a secret or
// seeds. So they apply only if the node's name comes from a source that those releases ignored too, which proves that the node is newer.
func (s *Settings) joinAsBitnami(from conf.Sources) error {
	isNewer := s.plain != nil && s.Node.Name != s.plain.Node.Name
	if isNewer {
		if err := s.bitnamiSecret(from); err != nil {
			return err
		}
	}
	target, name, err := variable("RABBITMQ_CLUSTER_NODE_NAME", "seeds", from)
	if target == "" || target == s.Node.Name {
		return err
	}
	if s.isSet("seeds") {
		s.warn("%s is ignored, because %s takes precedence", name, s.row("seeds").source)
		return nil
	}
	advice := "set WARREN_SEEDS to the hosts of the other nodes and WARREN_SECRET to the same secret on all nodes"
	if isNewer {
		if s.Node.Secret != "" {
			return s.row("seeds").set(seeds([]conf.Setting{{Value: target}}), name, "seeds")
		}
		advice = fmt.Sprintf("set %s on all nodes to the same secret of at least %d bytes", bitnamiCookie, security.MinSecretBytes)
	}
	if has, err := hasWarrenData(s.Node.DataDir); has || err != nil || s.isSet("expect") { // Check reports an unusable directory
		s.warn("%s is ignored; for a new node to join a cluster, %s", name, advice)
		return nil
	}
	// A separate cluster would pass every health check, and its clients would not see the queues of the other nodes.
	return fmt.Errorf("%s: this node cannot join the other node, and would form a separate cluster; %s, or remove %s", name, advice, name)
}

// bitnamiSecret makes the cookie the cluster secret, if none is set.
func (s *Settings) bitnamiSecret(from conf.Sources) error {
	if s.Node.Secret != "" || s.mayHaveLocalPeers() || s.lacksAddress() {
		return nil
	}
	cookie, name, err := variable(bitnamiCookie, "secret", from)
	if len(cookie) >= security.MinSecretBytes {
		return s.row("secret").set(cookie, name, "secret")
	}
	if cookie != "" {
		s.warn("%s is too short to be the cluster secret and is ignored; use at least %d bytes", name, security.MinSecretBytes)
	}
	return err
}

// usesBitnami reports whether the environment has a variable that fromBitnami reads.
func usesBitnami(from conf.Sources) bool {
	names := []string{"NODE_SSL_PORT_NUMBER", "MANAGEMENT_ALLOW_WEB_ACCESS"}
	for _, v := range bitnamiVariables {
		names = append(names, strings.Fields(v.names)...)
	}
	return slices.ContainsFunc(names, func(name string) bool { return isGiven("RABBITMQ_"+name, from) })
}

// yesOrNo parses the boolean value of an environment variable.
func yesOrNo(value string) (bool, error) {
	switch strings.ToLower(value) {
	case "true", "yes", "on", "1":
		return true, nil
	case "false", "no", "off", "0":
		return false, nil
	}
	return false, fmt.Errorf("invalid value %q; use true or false", value)
}

// bitnamiReference returns the rows of the documentation table of Bitnami's variables.
func bitnamiReference() (rows string) {
	for _, v := range bitnamiVariables {
		rows += "| `RABBITMQ_" + strings.ReplaceAll(v.names, " ", "`, `RABBITMQ_") + "` | `--" + v.flag + "` |\n"
	}
	return rows
}
