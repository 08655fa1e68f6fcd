package config

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/cmd/conf"
	"github.com/warrenmq/warren/internal/xslices"
)

// tlsOptions are the ssl_options keys that have a RABBITMQ_SSL_* variable. Testcontainers for Java sets these variables.
var tlsOptions = []string{"cacertfile", "certfile", "depth", "fail_if_no_peer_cert", "keyfile", "verify"}

func tlsVariable(option string) string { return "RABBITMQ_SSL_" + strings.ToUpper(option) }

// withTLSVariables merges the RABBITMQ_SSL_* variables into the lines of the configuration files. They are merged key by key, because
// verify and fail_if_no_peer_cert form one setting, and a variable for one must not reset the other. A variable never relaxes
// the verification that a file asks for, because earlier releases ignored the variables.
func (s *Settings) withTLSVariables(lines []conf.Setting, from conf.Sources) (_ []conf.Setting, errs error) {
	for _, option := range tlsOptions {
		name := tlsVariable(option)
		value, _ := from.Environment(name)
		if value == "" {
			continue
		}
		if option == "fail_if_no_peer_cert" {
			if required, err := yesOrNo(value); err != nil {
				errs = errors.Join(errs, fmt.Errorf("%s: %w", name, err))
			} else {
				value = strconv.FormatBool(required)
			}
		}
		line := conf.Setting{Key: "ssl_options." + option, Value: value, File: name}
		old := tlsLine(lines, option)
		if verify := tlsLine(lines, "verify"); option == "fail_if_no_peer_cert" && old.Key == "" && verify.Value == "verify_peer" && verify.File != tlsVariable("verify") {
			old = verify // it implies fail_if_no_peer_cert = true
		}
		if relaxes(old.Value, value) {
			s.warn("%s is ignored, because it would weaken %s = %s in %s; remove one of them", name, old.Key, old.Value, old.Place())
			continue
		}
		lines = append(slices.DeleteFunc(lines, func(old conf.Setting) bool { return old.Key == line.Key }), line)
		hasListener := slices.ContainsFunc(lines, func(l conf.Setting) bool { return strings.HasPrefix(l.Key, "listeners.ssl") })
		if option == "certfile" && !hasListener {
			lines = append(lines, conf.Setting{Key: "listeners.ssl.default", Value: "5671", File: name})
		}
	}
	return lines, errs
}

// tlsLine returns the line that sets an option of ssl_options, or the zero value.
func tlsLine(lines []conf.Setting, option string) conf.Setting {
	return xslices.Find(lines, func(l conf.Setting) bool { return l.Key == "ssl_options."+option })
}

// relaxes reports whether a new value of verify or fail_if_no_peer_cert admits clients that the old value rejects.
func relaxes(old, value string) bool {
	return (old == "verify_peer" || old == "true") && (value == "verify_none" || value == "false")
}

// warnOfOptionalClientCerts warns if the variables suggest mutual TLS, but leave client certificates optional by omission. With the same
// variables, RabbitMQ's image required client certificates by default.
func (s *Settings) warnOfOptionalClientCerts(lines []conf.Setting) {
	suggested := slices.ContainsFunc([]string{"cacertfile", "verify", "fail_if_no_peer_cert"}, func(option string) bool {
		return tlsLine(lines, option).File == tlsVariable(option)
	})
	setAs := s.row("tls-verify").setAs
	chosen := setAs == "--tls-verify" || setAs == variableOf("tls-verify") ||
		tlsLine(lines, "verify").Value == "verify_none" || tlsLine(lines, "fail_if_no_peer_cert").Value == "false"
	if suggested && !chosen && s.Node.TLS.ClientCerts != tlsfiles.RequireClientCerts {
		s.warn("the TLS listeners accept clients without a certificate; to require one, set RABBITMQ_SSL_VERIFY=verify_peer; " +
			"to accept such clients without this warning, set RABBITMQ_SSL_FAIL_IF_NO_PEER_CERT=false")
	}
}
