package rabbitmqadmin

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/cmd/internal/cmdline"
)

// options are the settings from the command line and the configuration file.
type options struct {
	configFile, section string

	host, port, pathPrefix, baseURI string
	username, password              string
	timeoutSeconds                  int32
	ssl, skipHostname               bool
	tls                             tlsfiles.Client

	vhost        string // "" lists all virtual hosts
	declareVHost string // the virtual host of an object if vhost is ""

	format, sort       string
	depth              int // 0 if not set
	sortReverse, quiet bool
	help, version      bool

	// Only version 2 has these options.
	nonInteractive, verbose bool
	tableStyle              string
}

func (o *options) flags() *pflag.FlagSet {
	f := pflag.NewFlagSet(Name, pflag.ContinueOnError)
	f.SetOutput(io.Discard)
	f.SortFlags = false
	f.StringVarP(&o.configFile, "config", "c", "", "configuration `file` (default ~/"+defaultConfigFile+")")
	f.StringVarP(&o.section, "node", "N", defaultSection, "`section` of the configuration file")
	f.StringVarP(&o.host, "host", "H", "localhost", "`host` of the HTTP API")
	f.StringVarP(&o.port, "port", "P", "15672", "`port` of the HTTP API")
	f.StringVar(&o.pathPrefix, "path-prefix", "", "`path` in front of /api")
	f.StringVarP(&o.vhost, "vhost", "V", "", "virtual `host` (default: all for lists, otherwise /)")
	f.StringVarP(&o.username, "username", "u", "guest", "user `name`")
	f.StringVarP(&o.password, "password", "p", "guest", "the user's `password`")
	f.StringVarP(&o.baseURI, "base-uri", "U", "", "host, port and credentials as one `URI`")
	f.BoolVarP(&o.quiet, "quiet", "q", false, "omit status messages")
	f.BoolVarP(&o.ssl, "ssl", "s", false, "connect with TLS")
	f.StringVar(&o.tls.Key, "ssl-key-file", "", "PEM `file` with the client's key")
	f.StringVar(&o.tls.Cert, "ssl-cert-file", "", "PEM `file` with the client's certificate")
	f.StringVar(&o.tls.CA, "ssl-ca-cert-file", "", "PEM `file` with the trusted CA certificates")
	f.BoolVar(&o.skipHostname, "ssl-disable-hostname-verification", false, "accept a trusted certificate for any host name")
	f.BoolVarP(&o.tls.Unverified, "ssl-insecure", "k", false, "accept any certificate")
	f.Int32VarP(&o.timeoutSeconds, "request-timeout", "t", 120, "request timeout in `seconds`")
	f.StringVarP(&o.format, "format", "f", "table", "output `format` (listed below)")
	f.StringVarP(&o.sort, "sort", "S", "", "`column` to sort a list by")
	f.BoolVarP(&o.sortReverse, "sort-reverse", "R", false, "sort in descending order")
	f.IntVarP(&o.depth, "depth", "d", 0, "show all columns, nested up to this many `levels`")
	f.BoolVar(&o.version, "version", false, "show the version")
	f.BoolVarP(&o.help, "help", "h", false, "show this help")
	return f
}

// allowAbbreviations lets a unique prefix stand for a long option. Puppet writes --user for --username.
func allowAbbreviations(f *pflag.FlagSet) {
	var names []string
	f.VisitAll(func(flag *pflag.Flag) { names = append(names, flag.Name) })
	f.SetNormalizeFunc(func(_ *pflag.FlagSet, typed string) pflag.NormalizedName {
		matches := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !strings.HasPrefix(name, typed) })
		if len(matches) == 1 {
			return pflag.NormalizedName(matches[0])
		}
		return pflag.NormalizedName(typed)
	})
}

// parseOptions returns the options and the other arguments. The command line overrides the configuration file.
func parseOptions(args []string) (*options, []string, error) {
	o := &options{declareVHost: "/"}
	f := o.flags()
	allowAbbreviations(f)
	cmdline.Watch(f)
	if err := f.Parse(args); err != nil {
		return nil, nil, unsupported(err.Error(), args)
	}
	if err := cmdline.Check(f, "password", "path-prefix"); err != nil {
		return nil, nil, usageError(err.Error())
	}
	if o.help || o.version {
		return o, nil, nil
	}
	if err := o.readConfig(func(s setting) error { return o.apply(f, s) }); err != nil {
		return nil, nil, err
	}
	if err := o.applyBaseURI(f); err != nil {
		return nil, nil, err
	}
	return o, f.Args(), o.validate()
}

// applyBaseURI takes the connection settings from the base URI. A URI from the configuration file does not override the command line.
func (o *options) applyBaseURI(f *pflag.FlagSet) error {
	if o.baseURI == "" {
		return nil
	}
	u, err := url.Parse(o.baseURI)
	if err != nil || u.Host == "" || (u.Scheme != "http" && u.Scheme != "https") { // omit url.Parse's error, which could reveal the password
		return usageError("the base URI is malformed; expected http://user:password@host:15672, with special characters percent-encoded")
	}
	password, hasPassword := u.User.Password()
	set := func(flag string, to *string, value string, present bool) {
		if present && (f.Changed("base-uri") || !f.Changed(flag)) {
			*to = value
		}
	}
	set("host", &o.host, u.Hostname(), u.Hostname() != "")
	set("port", &o.port, u.Port(), u.Port() != "")
	set("username", &o.username, u.User.Username(), u.User != nil)
	set("password", &o.password, password, hasPassword)
	o.ssl = o.ssl || u.Scheme == "https"
	return nil
}

func (o *options) validate() error {
	_, err := strconv.ParseUint(o.port, 10, 16)
	switch {
	case err != nil:
		return usagef("invalid port %q; use a number up to 65535", o.port)
	case strings.ContainsAny(o.host, "/@ "):
		return usageError("the host must be a name or an IP address; for a URI, use --base-uri")
	case !slices.Contains(formats, o.format):
		return usagef("Format %s not recognised; use one of: %s", o.format, strings.Join(formats, ", "))
	case o.timeoutSeconds <= 0:
		return usageError("the request timeout must be at least 1 second")
	case o.depth < 0:
		return usageError("the depth must not be negative")
	}
	return nil
}

// client returns a client of the HTTP API. It does not connect yet.
func (o *options) client(warn func(string)) (*control.Client, error) {
	if u, err := url.Parse(o.baseURI); err == nil && strings.Trim(u.Path, "/") != "" {
		warn("the path in --base-uri is ignored; use --vhost or --path-prefix")
	}
	address := url.URL{Scheme: "http", User: url.UserPassword(o.username, o.password), Path: o.pathPrefix,
		Host: net.JoinHostPort(strings.Trim(o.host, "[]"), o.port)}
	var secure *tls.Config
	var err error
	if o.ssl {
		address.Scheme = "https"
		secure, err = o.tlsConfig()
	} else if o.tls != (tlsfiles.Client{}) || o.skipHostname {
		warn("the TLS options have no effect without --ssl")
	}
	if err != nil {
		return nil, err
	}
	node, err := control.NewRemote(address.String(), secure)
	if err != nil {
		return nil, err
	}
	node.Warn = warn
	return node, nil
}

func (o *options) tlsConfig() (*tls.Config, error) {
	files := o.tls
	files.Key = cmp.Or(files.Key, files.Cert)                                 // one file can hold both
	files.PartialChain, files.Wildcards, files.AnyKeyUsage = true, true, true // the original tools do not use Erlang's stricter checks
	config, err := files.Config()
	if err != nil || files.Unverified || !o.skipHostname {
		return config, err
	}
	// crypto/tls cannot skip only the host name, so turn its verification off and verify the chain here.
	config.InsecureSkipVerify = true
	config.VerifyConnection = func(state tls.ConnectionState) error {
		chain := x509.VerifyOptions{Roots: config.RootCAs, Intermediates: x509.NewCertPool()}
		for _, certificate := range state.PeerCertificates[1:] {
			chain.Intermediates.AddCert(certificate)
		}
		_, err := state.PeerCertificates[0].Verify(chain)
		return err
	}
	return config, nil
}

const (
	defaultConfigFile = ".rabbitmqadmin.conf" // in the home directory
	defaultSection    = "default"
	sharedSection     = "DEFAULT" // all other sections inherit its settings
)

// setting is one line of the configuration file.
type setting struct {
	line       int
	key, value string
	raw        string // the value before %% is replaced
}

// readConfig calls apply for each setting in the selected section of the configuration file.
func (o *options) readConfig(apply func(setting) error) error {
	file := o.configFile
	if home := cmp.Or(os.Getenv("USERPROFILE"), os.Getenv("HOME")); file == "" && home != "" {
		file = filepath.Join(home, defaultConfigFile)
	}
	text, err := tlsfiles.ReadText(file)
	absent := errors.Is(err, fs.ErrNotExist)
	if errors.Is(err, fs.ErrPermission) { // in a container, HOME often belongs to another user
		_, statErr := os.Stat(file)
		absent = statErr != nil
	}
	if err != nil && (!absent || o.configFile != "") {
		return usagef("Could not read config file '%s': %v", file, errors.Unwrap(err))
	}
	sections, err := parseConfig(string(text))
	if err != nil {
		return usagef("config file '%s', %v", file, err)
	}
	own, found := sections[o.section]
	if !found && o.section != defaultSection {
		return usagef("Could not read section '%s' in config file '%s'", o.section, file)
	}
	for _, s := range slices.Concat(sections[sharedSection], own) {
		if err := apply(s); err != nil {
			return usagef("config file '%s', line %d: %v", file, s.line, err)
		}
	}
	return nil
}

// parseConfig reads an INI file as Python does: a comment takes a whole line, and %% stands for %. Errors never quote a line, because it
// may hold a password.
func parseConfig(text string) (map[string][]setting, error) {
	sections, section := map[string][]setting{}, ""
	for i, line := range strings.Split(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(text), "\n") {
		line = strings.TrimSpace(line)
		separator := strings.IndexAny(line, "=:")
		switch {
		case line == "" || line[0] == '#' || line[0] == ';':
		case line[0] == '[' && strings.Index(line, "]") > 1:
			section = line[1:strings.Index(line, "]")]
			sections[section] = slices.Clip(sections[section]) // an empty section exists, too
		case section == "" || separator <= 0:
			return nil, fmt.Errorf("line %d: expected a section such as [default], or key = value inside a section", i+1)
		default:
			key, value := strings.ToLower(strings.TrimSpace(line[:separator])), strings.TrimSpace(line[separator+1:])
			sections[section] = append(sections[section], setting{i + 1, key, strings.ReplaceAll(value, "%%", "%"), value})
		}
	}
	return sections, nil
}

// apply sets the option that a key names. Most keys are the option's name with underscores.
func (o *options) apply(f *pflag.FlagSet, s setting) error {
	name, value := strings.ReplaceAll(s.key, "_", "-"), s.value
	switch {
	case name != "password" && value == "":
		return nil
	case name != "password" && value[0] == '"':
		return fmt.Errorf("the value of %s is quoted, as in the TOML file of version 2; remove the quotes, or use the syntax of version 2", s.key)
	case name != "password" && strings.Contains(value, " #"):
		return fmt.Errorf("the value of %s contains a comment; move the comment to a line of its own", s.key)
	case name == "declare-vhost":
		o.declareVHost = value
		return nil
	case name == "hostname":
		name = "host"
	case name == "verbose":
		verbose, err := strconv.ParseBool(value)
		if err != nil {
			return errors.New("verbose must be True or False")
		}
		name, value = "quiet", strconv.FormatBool(!verbose)
	}
	flag := f.Lookup(name)
	if flag == nil || flag.Name != name || slices.Contains([]string{"config", "node", "help", "version"}, name) {
		return fmt.Errorf("unknown key %s; run %s help for the keys", s.key, Name)
	}
	if flag.Changed {
		return nil
	}
	if err := flag.Value.Set(value); err != nil {
		return fmt.Errorf("invalid value %q for %s; expected %s", value, s.key, flag.Value.Type())
	}
	return nil
}
