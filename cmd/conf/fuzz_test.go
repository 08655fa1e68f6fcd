//go:build system

package conf_test

import (
	"bytes"
	"io"
	"io/fs"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/cmd/conf"
	"github.com/warrenmq/warren/cmd/config"
)

// FuzzParse checks three properties. Settings survive a round trip through Format. A byte order mark and CRLF line endings make no
// difference. Loading the node's settings never panics.
func FuzzParse(f *testing.F) {
	for _, seed := range []string{
		"# a comment\nlisteners.tcp.default = 5673\n", "a = 'b#c' # d\r\n", "a = '''b\n'c\n'''", "include conf.d/*.conf", `a\.b.c = $(D)`,
		"cluster_name = $(name)-$(D)\nname = n\nsecret = $(</f.conf)", "include *.conf\ninclude f.conf\ninclude f.conf\ninclude f.conf",
		"vm_memory_high_watermark.absolute = 2GB\ndisk_free_limit.relative = 1.5\nconsumer_timeout = 1w2d3h",
		"cluster_formation.peer_discovery_backend = classic_config\ncluster_formation.classic_config.nodes.1 = rabbit@a",
		"default_limits.vhosts.1.pattern = ^a\ndefault_limits.vhosts.1.max_queues = 3\ndefault_users.a.tags = monitoring",
		"default_policies.operator.a.queue_pattern = ^q\ndefault_policies.operator.a.max_length = 5",
		"auth_backends.1 = ldap\nauth_ldap.servers.1 = a\nauth_backends.2.authn = http\nauth_backends.2.authz = internal",
		"auth_backends.1 = oauth2\nauth_oauth2.resource_servers.1.id = a\nauth_oauth2.issuer = https://a\nmanagement.oauth_enabled = true",
		"management.sample_retention_policies.global.minute = 5\nlog.file.rotation.date = $W0D23\nssl_options.versions.1 = tlsv1.3",
		"default_pass = encrypted:K4Ab9cfEOoYDf8I+KCWTa8zrIqqwreBVuziS0IcBPnDNaNGtfmJyQmt0ycBIXa9S\nconfig_entry_decoder.passphrase = p",
	} {
		f.Add([]byte(seed))
	}
	for _, s := range config.New().Effective() { // seed the corpus with every key, set to its default
		f.Add([]byte(conf.Format(strings.ReplaceAll(s.Key, "$", "1"), s.Value)))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		settings, errParse := conf.Parse("f", text)
		for _, s := range settings {
			if s.Include != "" {
				continue
			}
			again, err := conf.Parse("f", []byte(conf.Format(s.Key, s.Value)))
			if err != nil || len(again) != 1 || again[0].Key != s.Key || again[0].Value != s.Value {
				t.Fatalf("%+v is written %q, which is read as %+v, %v", s, conf.Format(s.Key, s.Value), again, err)
			}
		}
		if errParse != nil {
			return
		}
		if !bytes.ContainsAny(text, "\r\ufeff") {
			windows, err := conf.Parse("f", []byte("\ufeff"+strings.ReplaceAll(string(text), "\n", "\r\n")))
			if err != nil || !slices.Equal(windows, settings) {
				t.Fatalf("with a BOM and CRLF: %+v, %v; want %+v", windows, err, settings)
			}
		}
		if len(settings) <= 16 && !bytes.Contains(text, []byte("iterations")) { // skip inputs that could spend a long time deriving decryption keys
			load(t, text)
		}
	})
}

func load(t *testing.T, text []byte) {
	const file = "/f.conf"
	s := config.New()
	err := s.Load(conf.Sources{
		Read: func(name string) ([]byte, error) {
			if name != file {
				return nil, fs.ErrNotExist
			}
			return text, nil
		},
		Glob: func(pattern string) ([]string, error) {
			if pattern != file {
				return nil, nil
			}
			return []string{file}, nil
		},
		Environment: func(name string) (string, bool) { return file, name == "WARREN_CONFIG" || name == "D" },
	})
	if err != nil || s.Node.Validate() != nil {
		return
	}
	if err := s.Show(io.Discard); err != nil {
		t.Fatal(err)
	}
}
