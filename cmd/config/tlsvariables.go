package config

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/warrenmq/warren/cmd/conf"
)

// tlsOptions are the ssl_options keys that have a RABBITMQ_SSL_* variable. Testcontainers for Java sets these variables.
var tlsOptions = []string{"cacertfile", "certfile", "depth", "fail_if_no_peer_cert", "keyfile", "verify"}

func tlsVariable(option string) string { return "RABBITMQ_SSL_" + strings.ToUpper(option) }

// withTLSVariables merges the RABBITMQ_SSL_* variables into the lines of the configuration files. They are merged key by key, because
// verify and fail_if_no_peer_cert form one setting, and a variable for one must not reset the other.
func withTLSVariables(lines []conf.Setting, from conf.Sources) (_ []conf.Setting, errs error) {
	for _, option := range tlsOptions {
		name := tlsVariable(option)
		value, _ := from.Environment(name)
		if value == "" {
			continue
		}
		if option == "fail_if_no_peer_cert" {
			switch strings.ToLower(value) {
			case "true", "yes", "on", "1":
				value = "true"
			case "false", "no", "off", "0":
				value = "false"
			default:
				errs = errors.Join(errs, fmt.Errorf("%s: invalid value %q; use true or false", name, value))
			}
		}
		line := conf.Setting{Key: "ssl_options." + option, Value: value, File: name}
		lines = append(slices.DeleteFunc(lines, func(old conf.Setting) bool { return old.Key == line.Key }), line)
		hasListener := slices.ContainsFunc(lines, func(l conf.Setting) bool { return strings.HasPrefix(l.Key, "listeners.ssl") })
		if option == "certfile" && !hasListener {
			lines = append(lines, conf.Setting{Key: "listeners.ssl.default", Value: "5671", File: name})
		}
	}
	return lines, errs
}
