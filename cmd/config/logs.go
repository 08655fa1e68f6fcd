package config

import (
	"cmp"
	"log/slog"
	"net"
	"path/filepath"
	"slices"
	"strings"

	"github.com/warrenmq/warren/cmd/conf"
	"github.com/warrenmq/warren/cmd/logs"
)

func (s *Settings) logs() []Setting {
	c := &s.log
	rows := []Setting{
		{Keys: "log.console", Flag: "log-console", Default: "true", Value: boolean(&s.console), Meaning: "Write the log to the console."},
		{Keys: "log.console.level log.default.level", Flag: "log-level", Default: "info", Value: level(&c.OnConsole.Level),
			Meaning: "Log level of the console: debug, info, warning, error or none. warrenctl set_log_level changes the level while the node runs."},
		{Keys: "log.console.formatter", Flag: "log-format", Default: "text",
			Value: oneOf(&c.OnConsole.JSON, formats()...), Meaning: "Log format of the console: text or json."},
		{Keys: "log.console.stdio", Flag: "log-stdio", Default: "stdout", Value: oneOf(&s.stderr, choice[bool]{"stdout", false}, choice[bool]{"stderr", true}),
			Meaning: "Stream for the console log: stdout or stderr."},
		{Keys: "log.file", Flag: "log-file", Value: text(&s.logFile),
			Meaning: "Also write the log to this file. The node creates it again if it is renamed or removed."},
		{Keys: "log.dir", Flag: "log-dir", Value: text(&s.logDir),
			Meaning: "Directory of the log file. If log.file is not set, the file is named after the node: <name>.log."},
		{Keys: "log.file.level log.default.level", Flag: "log-file-level", Default: "info", Value: level(&c.InFile.Level),
			Meaning: "Log level of the log file: debug, info, warning, error or none."},
		{Keys: "log.file.formatter", Flag: "log-file-format", Default: "text",
			Value: oneOf(&c.InFile.JSON, formats()...), Meaning: "Log format of the log file: text or json."},
		{Keys: "log.file.rotation.size", Flag: "log-file-size", Default: "0", Value: size(&c.File.Size),
			Meaning: "Rotate the log file when it reaches this size. 0 disables rotation by size."},
		{Keys: "log.file.rotation.date", Flag: "log-file-date", Value: parsed(&c.File.Each, "schedule", logs.ParseSchedule),
			Meaning: "Rotate the log file on a schedule, such as $D0 (every midnight), $W0D23 (Sundays at 23:00) or $M1D0 (the first day of each month)."},
		{Keys: "log.file.rotation.count", Flag: "log-file-count", Default: "5", Value: number(&c.File.Keep, 0), Meaning: "Number of rotated log files to keep."},
	}
	rows = append(rows, s.syslog()...)
	rows = append(rows,
		Setting{Keys: "log.exchange", Flag: "log-exchange", Default: "false", Value: boolean(&c.Publish),
			Meaning: "Also publish the log to the topic exchange amq.rabbitmq.log in the default virtual host. " +
				"The routing key is the level of the line: debug, info, warning or error."},
		Setting{Keys: "log.exchange.level log.default.level", Flag: "log-exchange-level", Default: "info", Value: level(&c.InExchange.Level),
			Meaning: "Log level of the amq.rabbitmq.log exchange: debug, info, warning, error or none."},
		Setting{Keys: "log.exchange.formatter", Flag: "log-exchange-format", Default: "text", Value: oneOf(&c.InExchange.JSON, formats()...),
			Meaning: "Log format of the amq.rabbitmq.log exchange: text or json."})
	for _, category := range logs.Categories() {
		rows = append(rows, Setting{Keys: "log." + category + ".level", Value: categoryLevel(c.Categories, category), Meaning: aboutCategories[category]})
	}
	return rows
}

// syslog returns the settings of the syslog output.
func (s *Settings) syslog() []Setting {
	c, to := &s.log, &s.log.Syslog
	return []Setting{
		{Keys: "log.syslog", Flag: "log-syslog", Default: "false", Value: boolean(&s.toSyslog), Meaning: "Also send the log to a syslog server."},
		{Keys: "log.syslog.level log.default.level", Flag: "log-syslog-level", Default: "info", Value: level(&c.InSyslog.Level),
			Meaning: "Log level for syslog: debug, info, warning, error or none."},
		{Keys: "log.syslog.formatter", Flag: "log-syslog-format", Default: "text",
			Value: oneOf(&c.InSyslog.JSON, formats()...), Meaning: "Log format for syslog: text or json."},
		{Keys: "log.syslog.host log.syslog.ip log.syslog.port", Flag: "log-syslog-address", Default: "localhost:514", Value: text(&to.Address), Read: syslogAddress,
			Meaning: "Address of the syslog server, or the path of a Unix socket such as /dev/log."},
		{Keys: "log.syslog.transport", Flag: "log-syslog-transport", Default: "udp",
			Value: oneOf(&s.syslogTransport, choice[string]{"udp", "udp"}, choice[string]{"tcp", "tcp"},
				choice[string]{"tls", "tls"}, choice[string]{"ssl", "tls"}), Meaning: "Transport to the syslog server: udp, tcp or tls. It is ignored for a Unix socket."},
		{Keys: "log.syslog.protocol", Flag: "log-syslog-protocol", Default: "rfc3164",
			Value:   oneOf(&to.RFC5424, choice[bool]{"rfc3164", false}, choice[bool]{"rfc5424", true}),
			Meaning: "Syslog message format: rfc3164 or rfc5424."},
		{Keys: "log.syslog.identity", Flag: "log-syslog-identity", Default: "warren", Value: text(&to.Identity), Meaning: "Program name in syslog messages."},
		{Keys: "log.syslog.facility", Flag: "log-syslog-facility", Default: "daemon", Value: parsed(&to.Facility, "facility", logs.ParseFacility),
			Meaning: "Facility of syslog messages, such as daemon or local0."},
		{Keys: "log.syslog.ssl_options.cacertfile", Flag: "log-syslog-ca", Value: text(&s.syslogTLS.CA),
			Meaning: "PEM file with the CA certificates that verify the syslog server (default: the system's CA certificates)."},
		{Keys: "log.syslog.ssl_options.certfile", Flag: "log-syslog-cert", Value: text(&s.syslogTLS.Cert),
			Meaning: "PEM file with the client certificate presented to the syslog server."},
		{Keys: "log.syslog.ssl_options.keyfile", Flag: "log-syslog-key", Value: text(&s.syslogTLS.Key),
			Meaning: "PEM file with the private key of the syslog client certificate."},
		{Keys: "log.syslog.ssl_options.password", Flag: "log-syslog-key-password", Secret: true, Value: text(&s.syslogTLS.Password),
			Meaning: "Password of the private key in log.syslog.ssl_options.keyfile, if the key is encrypted."},
		{Keys: "log.syslog.ssl_options.verify", Flag: "log-syslog-verify", Default: "verify_peer", Value: unverified(&s.syslogTLS.Unverified),
			Meaning: "Whether to verify the certificate of the syslog server: verify_peer or verify_none."},
	}
}

// syslogAddress builds an address from the .host (or .ip) key and the .port key.
func syslogAddress(found []conf.Setting) string {
	host, port := cmp.Or(valueOf(found, "host"), valueOf(found, "ip"), "localhost"), cmp.Or(valueOf(found, "port"), "514")
	if strings.HasPrefix(host, "/") {
		return host
	}
	return net.JoinHostPort(host, port)
}

func formats() []choice[bool] {
	return []choice[bool]{{"text", false}, {"plaintext", false}, {"json", true}}
}

// aboutCategories describes the log categories that can have their own level.
var aboutCategories = map[string]string{
	"connection": "Log level for `category=connection`: opened, refused and lost connections. The debug level logs every client. " +
		"The level of a category overrides the levels of the console and the log file.",
	"channel": "Log level for `category=channel`: channel errors and canceled consumers.",
	"queue":   "Log level for `category=queue`: events on queue leaders, including dead-lettering.",
	"user":    "Log level for `category=user`: the HTTP, LDAP and OAuth 2 authentication backends.",
	"ra":      "Log level for `category=ra`: messages from Raft.",
	"definitions": "Log level for `category=definitions`: the audit log of declarations, deletions, binds and unbinds by AMQP clients. " +
		"Set it to warning to omit these lines. Changes made by operators are still logged.",
}

// categoryLevel parses the log level of one category. An empty string leaves the level unset.
func categoryLevel(levels map[string]slog.Level, category string) *value[slog.Level] {
	return &value[slog.Level]{to: new(slog.Level), kind: "level", parse: func(text string) (slog.Level, error) {
		delete(levels, category)
		if text == "" {
			return 0, nil
		}
		level, err := logs.ParseLevel(text)
		if err == nil {
			levels[category] = level
		}
		return level, err
	}}
}

// fromLogVariable parses RABBITMQ_LOG, for example "debug,connection=error,+json".
func (s *Settings) fromLogVariable(value, variable string) (settings []conf.Setting) {
	add := func(key, value string) {
		settings = append(settings, conf.Setting{Key: key, Value: value, File: variable})
	}
	for _, word := range split(value) {
		what, level, ofCategory := strings.Cut(word, "=")
		if _, err := logs.ParseLevel(what); err != nil && !ofCategory {
			level, ofCategory = "info", true // as in RabbitMQ, a category name without a level means info
		}
		switch {
		case what == "+json", what == "-json":
			format := map[string]string{"+json": "json", "-json": "text"}[what]
			add("log.console.formatter", format)
			add("log.file.formatter", format)
		case !ofCategory:
			add("log.default.level", what)
		case slices.Contains(logs.Categories(), what):
			add("log."+what+".level", cmp.Or(level, "info"))
		default:
			s.warn("%s: %s has no effect in Warren", variable, word)
		}
	}
	return settings
}

// backgroundLogBytes is the size at which the default log file of a background process is rotated.
const backgroundLogBytes = 64 << 20

// LogToFile turns the console log off, for a process in the background. If no log file is configured, the console's lines go to
// warren.log in the data directory. Call it after Load.
func (s *Settings) LogToFile() {
	s.console = false
	if s.log.File.Name != "" {
		return
	}
	s.log.File.Name = filepath.Join(s.Node.DataDir, "warren.log")
	if !s.isSet("log-file-level") {
		s.log.InFile.Level = s.log.OnConsole.Level
	}
	if !s.isSet("log-file-format") {
		s.log.InFile.JSON = s.log.OnConsole.JSON
	}
	if !s.isSet("log-file-size") && !s.isSet("log-file-date") {
		s.log.File.Size = backgroundLogBytes
	}
}

// LogFile returns the path of the log file, or "" if there is none.
func (s *Settings) LogFile() string { return s.log.File.Name }
