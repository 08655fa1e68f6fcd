package config

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/pattern"
	"github.com/warrenmq/warren/cmd/conf"
	"github.com/warrenmq/warren/cmd/config/internal/advanced"
	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/cmd/logs"
)

// locate fills in the node's name and its data directory.
func (s *Settings) locate(from conf.Sources) error {
	c := &s.Node
	if c.Name == "" {
		host, err := HostName()
		if err != nil {
			return fmt.Errorf("the node name is not set, and the host name is unavailable: %w; set the name with --name", err)
		}
		s.deriveDefault("name", host)
	}
	err := s.keepExistingNode(s.locateData(from))
	if slices.ContainsFunc(s.table, func(row *Setting) bool { return row.Flag == "name" && row.encrypted }) {
		s.conceal("data")
	}
	return err
}

// complete fills in the values that are derived from other settings.
func (s *Settings) complete(from conf.Sources) error {
	c := &s.Node
	s.warnOfChangedName()
	s.warnOfVolume()
	if err := s.completeSecret(from); err != nil {
		return err
	}
	host := "127.0.0.1"
	if c.Secret != "" {
		host = ""
	}
	s.deriveDefault("gossip", host+":"+gossipPort)
	s.deriveDefault("peer", host+":7947")
	if err := s.completeDistribution(); err != nil {
		return err
	}
	s.setLogPath()
	if err := s.completeTokens(from); err != nil {
		return err
	}
	if err := s.passwordRule(); err != nil {
		return err
	}
	if err := s.completeSignIn(); err != nil {
		return err
	}
	s.completeEmpty()
	s.completeProtocols()
	s.warnOfCleartext()
	s.warnOfXMPP()
	warnOfWiderManagement(s)
	s.warnOfPartitionHandling()
	s.warnOfInvalidPermissions()
	switch given := c.TLS.Cert != "" || c.TLS.Key != ""; {
	case c.TLSListen != "" && (c.TLS.Cert == "" || c.TLS.Key == ""):
		return errors.New("the TLS listener needs a certificate and a private key; set ssl_options.certfile and ssl_options.keyfile, or --tls-cert and --tls-key")
	case !hasTLSListener(c) && given:
		s.warn("a TLS certificate is configured, but no listener uses TLS; add one with listeners.ssl.default or --tls-listen")
	}
	err := s.checkRevocation() // it can change definitionsTLS
	if s.definitions != "" {
		c.Definitions, s.definitionsFrom = readDefinitions(s.definitions, s.definitionsTLS, from), from
		// Earlier releases start after a failed import of these. That admits no client, because the default user is not created either.
		c.DefinitionsOptional = advanced.Like("rabbit*.load_definitions", s.row("definitions").setAs)
	}
	if isURL(s.definitions) {
		c.Certificates.Definitions = &s.definitionsTLS
	}
	return err
}

// HostName returns this machine's name without its domain.
func HostName() (string, error) { return control.HostName() }

// setLogPath sets the path of the log file, if file logging is enabled.
func (s *Settings) setLogPath() {
	name := s.logFile
	switch {
	case name == "false", name == "" && s.logDir == "":
		return
	case name == "":
		name = s.Node.Name + ".log"
	}
	if !filepath.IsAbs(name) {
		name = filepath.Join(s.logDir, name)
	}
	s.log.File.Name = name
}

// OpenLogs opens the log outputs. The arguments stand for stdout and stderr, and the configuration picks one of them for console output.
func (s *Settings) OpenLogs(out, errors io.Writer) (*logs.Logs, error) {
	cfg := s.log
	switch {
	case s.console && s.stderr:
		cfg.Console = errors
	case s.console:
		cfg.Console = out
	}
	if err := s.completeSyslog(&cfg.Syslog); err != nil {
		return nil, err
	}
	s.Node.Certificates.Syslog = cfg.Syslog.TLSFiles
	return logs.Open(cfg)
}

// completeSyslog fills in the syslog transport settings if syslog is enabled.
func (s *Settings) completeSyslog(to *logs.Syslog) (err error) {
	to.Network = s.syslogTransport
	switch {
	case !s.toSyslog:
		to.Address = ""
	case s.syslogTransport == "tls":
		to.Network = "tcp"
		if to.TLSFiles, err = s.syslogTLS.Open(nil); err != nil { // the log's own output must not log
			return fmt.Errorf("log.syslog: %w", err)
		}
	}
	return nil
}

// passwordRule compiles the pattern for new passwords. It warns if a length or pattern is set but no validator is selected.
func (s *Settings) passwordRule() (err error) {
	rule := &s.Node.Auth.Passwords
	switch {
	case rule.By == auth.AcceptEverything && (s.isSet("password-min-length") || s.isSet("password-regexp")):
		s.warn("the minimum length and the pattern for passwords have no effect unless you also set credential_validator.validation_backend or --password-rule")
	case rule.By == auth.PasswordPattern && s.passwordRegexp != "":
		if rule.Pattern, err = pattern.Compile(s.passwordRegexp); err != nil {
			return fmt.Errorf("credential_validator.regexp: %w", err)
		}
	}
	return nil
}

// isSet reports whether the operator has set the setting with this flag.
func (s *Settings) isSet(flag string) bool { return s.row(flag).source != "default" }

// row returns the setting with this flag.
func (s *Settings) row(flag string) *Setting {
	return s.table[slices.IndexFunc(s.table, func(row *Setting) bool { return row.Flag == flag })]
}

// deriveDefault assigns text to the named setting if the setting is still empty. It is for defaults that depend on other settings.
func (s *Settings) deriveDefault(flag, text string) {
	if v, ok := s.row(flag).Value.(*value[string]); ok && v.text == "" {
		*v.to, v.text = text, text
	}
}

// neverEmpty lists the flag names of the settings that fall back to their default when set to the empty string.
var neverEmpty = []string{"default-user", "default-vhost", "product", "product-version", "cluster-name", "auth-ldap-user-dn"}

// completeEmpty handles settings that were explicitly set to "". The default user keeps an empty password or permission. Settings in
// neverEmpty fall back to their default, with a warning.
func (s *Settings) completeEmpty() {
	f := &s.Node.First
	f.KeepEmpty = slices.Contains([]string{f.Password, f.Configure, f.Write, f.Read}, "")
	if f.Password == "" {
		s.warn("default_pass is empty, so the default user of a new cluster cannot log in with a password; set one or remove the setting")
	}
	for _, row := range s.table {
		if slices.Contains(neverEmpty, row.Flag) && row.Value.String() == "" {
			s.warn("%s: %s cannot be empty, so the default %q applies; set a value or remove the setting", row.source, row.Key(), row.Default)
		}
	}
}

// completeAnonymous decides how clients without credentials log in. The defaults are RabbitMQ's: they try the password of guest.
func (s *Settings) completeAnonymous() {
	a, mqtt := &s.Node.Auth, &s.Node.Protocols.MQTTSettings
	hasUser, hasPassword := s.isSet("anonymous-login-user"), s.isSet("anonymous-login-pass")
	switch {
	case hasPassword && a.AnonymousPassword == "": // package auth would skip the password check
		s.warn("anonymous_login_pass is empty, so anonymous logins are refused; set a password, or set anonymous_login_user to none")
		a.AnonymousUser = ""
	case a.AnonymousUser != "guest" && a.AnonymousUser != "" && !hasPassword:
		s.warn("anonymous_login_pass is not set, so anonymous logins as %q try the password guest; set it to that user's password", a.AnonymousUser)
	}
	// A user of the operator's choice may be meant for MQTT only, so SASL clients get it only on request.
	if a.AnonymousUser != "guest" && !s.isSet("auth-mechanisms") {
		a.Mechanisms = slices.DeleteFunc(a.Mechanisms, func(name string) bool { return name == auth.Anonymous })
	}
	// An empty DefaultUser makes MQTT clients use the anonymous user.
	switch {
	case s.isSet("mqtt-default-user"):
		mqtt.AllowAnonymous = mqtt.AllowAnonymous && (mqtt.DefaultUser != "" || hasUser)
	case hasUser, hasPassword && !s.isSet("mqtt-default-pass"):
		mqtt.DefaultUser = ""
	}
}
