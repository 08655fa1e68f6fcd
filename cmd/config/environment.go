package config

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/warrenmq/warren/cluster/security"
	"github.com/warrenmq/warren/cmd/conf"
	"github.com/warrenmq/warren/cmd/config/internal/advanced"
	"github.com/warrenmq/warren/internal/xslices"
)

// rabbitmqVariables maps RabbitMQ's environment variables to the equivalent keys.
var rabbitmqVariables = []struct{ name, key string }{
	{"RABBITMQ_NODENAME", "name"},
	{"RABBITMQ_PRODUCT_NAME", "product.name"},
	{"RABBITMQ_PRODUCT_VERSION", "product.version"},
	{"RABBITMQ_MNESIA_DIR", "data"},
	{"RABBITMQ_PID_FILE", "pid_file"},
	{"RABBITMQ_LOG_BASE", "log.dir"},
	{"RABBITMQ_LOGS", "log.file"},
	{"RABBITMQ_LOG", "log.default.level"},
	{"RABBITMQ_ERLANG_COOKIE", "secret"},
	{"RABBITMQ_DEFAULT_USER", "default_user"},
	{"RABBITMQ_DEFAULT_PASS", "default_pass"},
	{"RABBITMQ_DEFAULT_VHOST", "default_vhost"},
	{"RABBITMQ_USERNAME", "default_user"}, // this variable and the next two come from Bitnami's image
	{"RABBITMQ_PASSWORD", "default_pass"},
	{"RABBITMQ_VHOST", "default_vhost"},
}

// fromRabbitMQ converts RabbitMQ's environment variables to settings. Each variable has a _FILE variant, which takes the value from a file.
func (s *Settings) fromRabbitMQ(from conf.Sources) (settings []conf.Setting, err error) {
	add := func(key, value, variable string) {
		settings = append(settings, conf.Setting{Key: key, Value: value, File: variable})
	}
	for _, v := range rabbitmqVariables {
		value, name, one := variable(v.name, v.key, from)
		if err = errors.Join(err, one); value == "" {
			continue
		}
		switch v.name {
		case "RABBITMQ_NODENAME":
			if value, one = fullNodeName(value); one != nil {
				return nil, fmt.Errorf("%s: %w", name, one)
			}
		case "RABBITMQ_LOGS":
			if value == "-" {
				value = "false" // log only to the console
			}
		case "RABBITMQ_LOG":
			settings = append(settings, s.fromLogVariable(value, name)...)
			continue
		case "RABBITMQ_ERLANG_COOKIE":
			if len(value) < security.MinSecretBytes {
				s.warn("%s is too short to be the cluster secret and is ignored; use at least %d bytes", name, security.MinSecretBytes)
				continue
			}
		}
		add(v.key, value, name)
	}
	if service, _ := from.Environment("K8S_SERVICE_NAME"); service != "" && s.findsPods() && len(s.Node.Seeds) == 0 {
		add("cluster_formation.k8s.service_name", service, "K8S_SERVICE_NAME") // set by RabbitMQ's Kubernetes operator
	}
	s.data.parent, _ = from.Environment("RABBITMQ_MNESIA_BASE")
	ip, _ := from.Environment("RABBITMQ_NODE_IP_ADDRESS")
	if ip == "auto" { // in RabbitMQ, "auto" means all interfaces
		ip = ""
	}
	port, _ := from.Environment("RABBITMQ_NODE_PORT")
	if isServiceLink("RABBITMQ_NODE_PORT", port) { // ignore the value that Kubernetes injects for a Service named rabbitmq-node
		port = ""
	}
	switch row := s.row("listen"); {
	case ip == "" && port == "":
	case s.restrictsListener() || s.erlang.nameOf(row) != "": // in RabbitMQ, the files always win
		s.warn("RABBITMQ_NODE_IP_ADDRESS and RABBITMQ_NODE_PORT are ignored, because %s sets the AMQP listener; remove one of them", row.source)
	case ip == "" && strings.HasPrefix(s.Node.Listen, "0.0.0.0:") && !strings.Contains(s.Node.Listen, "[::]"): // a new port adds no family
		add("listeners.tcp.default", "0.0.0.0:"+port, "RABBITMQ_NODE_PORT")
	default:
		add("listeners.tcp.default", ip+":"+cmp.Or(port, "5672"), "RABBITMQ_NODE_PORT")
	}
	return settings, err
}

// restrictsListener reports whether a file or an Erlang argument turns the AMQP listener off, or binds it to an address.
func (s *Settings) restrictsListener() bool {
	row := s.row("listen")
	return strings.Contains(row.setAs, "listeners") && row.source != "RABBITMQ_NODE_PORT" && !advanced.Like(`:* 0.0.0.0:* \[::\]:*`, s.Node.Listen)
}

// fullNodeName completes one of RabbitMQ's node names: "rabbit" means rabbit@<host name>.
func fullNodeName(name string) (string, error) {
	if strings.Contains(name, "@") {
		return name, nil
	}
	host, err := HostName()
	return name + "@" + host, err
}

// variable reads an environment variable or its _FILE variant. The second result is the name of the variable actually used.
func variable(name, key string, from conf.Sources) (value, found string, err error) {
	value, ok := from.Environment(name)
	file, _ := from.Environment(name + "_FILE")
	switch {
	case value == "" && file != "": // treat an empty value as unset, because Docker Compose passes unset variables as empty strings
		name += "_FILE"
	case ok:
		return value, name, nil
	default:
		return "", "", nil
	}
	text, err := from.Read(file)
	if err != nil {
		return "", name, fmt.Errorf("%s: %w", name, err)
	}
	return strings.TrimSpace(conf.ValueInFile(key, text)), name, nil
}

// recordLookups wraps the sources so that each lookup of an environment variable adds the variable's name to the given map.
func recordLookups(from conf.Sources, used map[string]bool) conf.Sources {
	lookup := from.Environment
	from.Environment = func(name string) (string, bool) {
		used[name] = true
		return lookup(name)
	}
	return from
}

// warnOfUnusedVariables warns about each RABBITMQ_* variable that Warren ignores. It prints only names, because values may be secret.
func (s *Settings) warnOfUnusedVariables(from conf.Sources, used map[string]bool) {
	names := ignoredVariables()
	if from.Variables != nil {
		for _, entry := range slices.Sorted(slices.Values(from.Variables())) {
			if name, _, _ := strings.Cut(entry, "="); strings.HasPrefix(name, "RABBITMQ_") && !slices.Contains(names, name) {
				names = append(names, name)
			}
		}
	}
	for _, name := range names {
		if used[name] {
			continue
		}
		if value, _ := from.Environment(name); value != "" && !isServiceLink(name, value) {
			s.warn("%s has no effect in Warren%s", name, replacement(name))
		}
	}
}

// ignoredVariables returns the environment variables used by RabbitMQ or its container image but ignored by Warren.
func ignoredVariables() []string {
	names := strings.Fields(`DIST_PORT FEATURE_FLAGS FEATURE_FLAGS_FILE KEEP_PID_FILE_ON_EXIT MOTD_FILE PLUGINS_DIR PLUGINS_EXPAND_DIR
		QUORUM_DIR USE_LONGNAME`)
	for _, option := range tlsOptions {
		names = append(names, "MANAGEMENT_SSL_"+strings.ToUpper(option))
	}
	return xslices.Map(names, func(name string) string { return "RABBITMQ_" + name })
}

var (
	serviceLinkName = regexp.MustCompile(`_SERVICE_(HOST|PORT(_\w+)?)$|_PORT_\d+_(TCP|UDP|SCTP)(_ADDR|_PORT|_PROTO)?$`)
	serviceLinkURL  = regexp.MustCompile(`^(tcp|udp|sctp)://`)
)

// isServiceLink reports whether a variable only looks like a setting, because Kubernetes injected it for a Service in the pod's namespace.
func isServiceLink(name, value string) bool {
	return serviceLinkName.MatchString(name) || (strings.HasSuffix(name, "_PORT") && serviceLinkURL.MatchString(value))
}

// replacements has advice on ignored variables, mostly from Bitnami's image. The prefixes match a variable's name without the leading RABBITMQ_.
var replacements = []struct{ prefixes, advice string }{
	{"ERL_COOKIE", "use WARREN_SECRET"},
	{"NODE_SSL_PORT_NUMBER", "use WARREN_TLS_LISTEN"},
	{"MANAGEMENT_SSL_", "use the management.ssl keys in the configuration file"},
	{"SSL_", "use the ssl_options keys in the configuration file"},
	{"ENABLE_LDAP LDAP_", "to use LDAP, set auth_backends and the auth_ldap keys in the configuration file"},
	{"ULIMIT_NOFILES", "set the open file limit in the container runtime or the service manager"},
	{"SECURE_PASSWORD", "it is not needed, because Warren never writes the password to a configuration file"},
	{"NODE_TYPE", "it is not needed, because all nodes have the same type"},
	{"FORCE_BOOT", "it is not needed, because a cluster works whenever a majority of its nodes is connected"},
	{"USE_LONGNAME", "it is not needed, because a node name can always include a domain"},
}

func replacement(name string) string {
	for _, r := range replacements {
		for prefix := range strings.FieldsSeq(r.prefixes) {
			if strings.HasPrefix(name, "RABBITMQ_"+prefix) {
				return "; " + r.advice
			}
		}
	}
	return ""
}
