package config

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/warrenmq/warren/cluster/security"
	"github.com/warrenmq/warren/cmd/conf"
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
	if ip != "" || port != "" {
		add("listeners.tcp.default", ip+":"+cmp.Or(port, "5672"), "RABBITMQ_NODE_PORT")
	}
	return settings, err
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
