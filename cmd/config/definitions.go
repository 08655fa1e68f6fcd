package config

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/cmd/conf"
	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/internal/xslices"
)

// first returns the settings that define a new cluster's initial definitions.
func (s *Settings) first() []Setting {
	f, t := &s.Node.First, &s.definitionsTLS
	return []Setting{
		{Keys: "default_user", Flag: "default-user", Default: "guest", InFile: true, Value: text(&f.User),
			Meaning: "Name of the default user, which is created with a new cluster."},
		{Keys: "default_pass", Flag: "default-pass", Default: "guest", Secret: true, Value: text(&f.Password), Meaning: "Password of the default user."},
		{Keys: "default_user_tags.$", Flag: "default-user-tags", Default: "administrator", Read: switched, Value: wordsOrNone(&f.Tags),
			Meaning: "Tags of the default user, comma separated."},
		{Keys: "default_vhost", Flag: "default-vhost", Default: "/", Value: text(&f.VHost),
			Meaning: "Name of the default virtual host, which is created with a new cluster."},
		{Keys: "default_queue_type", Flag: "default-queue-type",
			Value: oneOf(&f.QueueType, choice[string]{"", ""}, choice[string]{"classic", "classic"}, choice[string]{"quorum", "quorum"},
				choice[string]{"stream", "stream"}, choice[string]{"rabbit_classic_queue", "classic"}, choice[string]{"rabbit_quorum_queue", "quorum"},
				choice[string]{"rabbit_stream_queue", "stream"}),
			Meaning: "Default queue type of new virtual hosts: classic, quorum or stream. It applies to queues declared without a type (default: classic)."},
		{Keys: "default_permissions.configure", Flag: "default-configure", Default: ".*", Value: text(&f.Configure),
			Meaning: "Configure permission of the default user in the default virtual host, as a regular expression."},
		{Keys: "default_permissions.write", Flag: "default-write", Default: ".*", Value: text(&f.Write),
			Meaning: "Write permission of the default user in the default virtual host, as a regular expression."},
		{Keys: "default_permissions.read", Flag: "default-read", Default: ".*", Value: text(&f.Read),
			Meaning: "Read permission of the default user in the default virtual host, as a regular expression."},
		{Keys: "load_definitions definitions.local.path management.load_definitions definitions.https.url", Flag: "definitions", Value: text(&s.definitions),
			Meaning: "File, directory or HTTPS URL with definitions to import at startup, in RabbitMQ's export format. The definitions are imported once per cluster. " +
				"If the source changes later, the next startup imports only the objects that do not exist yet. " +
				"With this setting, the default user is not created, and the default virtual host is created only if the definitions contain no virtual host."},
		{Keys: "definitions.tls.cacertfile", Flag: "definitions-ca", Value: text(&t.CA),
			Meaning: "PEM file with the CA certificates that verify the server of the definitions URL (default: the system's CA certificates)."},
		{Keys: "definitions.tls.verify", Flag: "definitions-verify", Default: "verify_peer", Value: unverified(&t.Unverified),
			Meaning: "Whether to verify the server certificate when downloading definitions: verify_peer or verify_none."},
		{Keys: "definitions.tls.certfile", Flag: "definitions-cert", Value: text(&t.Cert),
			Meaning: "PEM file with the client certificate presented when downloading definitions."},
		{Keys: "definitions.tls.keyfile", Flag: "definitions-key", Value: text(&t.Key),
			Meaning: "PEM file with the private key of the client certificate for downloading definitions."},
		{Keys: "definitions.tls.password", Flag: "definitions-key-password", Secret: true, Value: text(&t.Password),
			Meaning: "Password of the private key in definitions.tls.keyfile, if the key is encrypted."},
	}
}

const (
	maxDefinitions    = 256 << 20 // maximum size of a definitions document in bytes
	definitionTimeout = time.Minute
)

// readDefinitions returns a function that loads definitions from a file, a directory or a URL. A directory is read in file name order.
func readDefinitions(where string, over tlsfiles.Client, from conf.Sources) func(context.Context) ([]node.Definitions, error) {
	return func(ctx context.Context) (files []node.Definitions, err error) {
		if isURL(where) {
			text, err := fetch(ctx, where, over)
			return []node.Definitions{{Name: bare(where), Text: text}}, err
		}
		files, _, err = localDefinitions(where, from)
		return files, err
	}
}

// localDefinitions reads a definitions file or directory. Unlike RabbitMQ, it silently skips files that are clearly not definitions. If the
// directory has *.json files, it also skips the following files, and reports them in "ignored": files with another extension, which may be
// backups that would restore deleted users, and files without an extension that are unreadable or malformed.
func localDefinitions(where string, from conf.Sources) (files []node.Definitions, ignored []error, err error) {
	names, err := find(where, from, "", "/*")
	if err != nil {
		return nil, nil, err
	}
	isJSON := func(name string) bool { return filepath.Ext(name) == ".json" }
	hasJSON := slices.ContainsFunc(names, isJSON)
	for _, name := range names {
		optional := !isJSON(name) && inDirectory(where, name)
		if base := filepath.Base(name); optional && (strings.HasPrefix(base, ".") || strings.Contains(base, ".json")) {
			continue
		}
		text, err := from.Read(name)
		if optional && err == nil && !startsAnObject(text) {
			continue
		}
		file := node.Definitions{Name: name, Text: text}
		if optional && hasJSON {
			if err == nil && filepath.Ext(name) != "" {
				err = fmt.Errorf("%s: rename it to *.json if it holds definitions", name)
			}
			if err := cmp.Or(err, node.CheckDefinitions([]node.Definitions{file})); err != nil {
				ignored = append(ignored, err)
				continue
			}
		}
		if err != nil {
			return nil, nil, err
		}
		files = append(files, file)
	}
	if len(files) == 0 {
		return nil, nil, fmt.Errorf("%s: no such file, or the directory contains no JSON files", where)
	}
	return files, ignored, nil
}

// inDirectory reports whether the named file's directory matches the given path or glob pattern.
func inDirectory(where, name string) bool {
	where, dir := filepath.Clean(where), filepath.Dir(name)
	matches, err := filepath.Match(where, dir)
	return where == dir || (err == nil && matches)
}

func isURL(where string) bool {
	return strings.HasPrefix(where, "https://") || strings.HasPrefix(where, "http://")
}

// startsAnObject reports whether UTF-8 or UTF-16 text starts with "{", ignoring byte order marks and white space.
func startsAnObject(text []byte) bool {
	return xslices.Find(text, func(b byte) bool { return b > ' ' && b < utf8.RuneSelf }) == '{'
}

// bare strips all potentially secret parts from a URL.
func bare(address string) string {
	u, err := url.Parse(address)
	if err != nil {
		return "(invalid URL)"
	}
	u.User, u.RawQuery = nil, ""
	return u.String()
}

func fetch(ctx context.Context, address string, over tlsfiles.Client) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, definitionTimeout)
	defer cancel()
	secure, err := over.Open(nil)
	if err != nil {
		return nil, err
	}
	transport := secure.Transport(&http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true})
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return nil, err
	}
	resp, err := (&http.Client{Transport: transport}).Do(r)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s returned HTTP status %s", bare(address), resp.Status)
	}
	text, err := io.ReadAll(io.LimitReader(resp.Body, maxDefinitions+1))
	if err == nil && len(text) > maxDefinitions {
		err = errors.New("the definitions are larger than the maximum of 256 MiB")
	}
	return text, err
}
