package ctl

import (
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/cmd/logs"
)

func settingCommands() []*command {
	var algorithm string
	flags := listing{path: at("feature-flags"), defaults: columns("name state"), banner: bannerFunc("Listing feature flags ...", nil)}
	var used bool
	deprecated := listing{
		defaults: columns("name deprecation_phase state"),
		path: func(*call, []string) []string {
			if used {
				return []string{"deprecated-features", "used"}
			}
			return []string{"deprecated-features"}
		},
		banner: func(c *call, _ []string) {
			if used {
				c.banner("Listing deprecated features in use ...")
			} else {
				c.banner("Listing deprecated features ...")
			}
		},
	}
	return []*command{
		flags.lists(command{
			use: "list_feature_flags [<column> ...]", section: featureFlags, tools: inBoth, short: "Lists the feature flags (all are always enabled)",
			columns: columns("name state stability provided_by desc doc_url"),
		}),
		deprecated.lists(command{
			use: "list_deprecated_features [--used] [<column> ...]", section: featureFlags, tools: inBoth, format: "pretty_table",
			short: "Lists the features that RabbitMQ has deprecated", columns: columns("name deprecation_phase state provided_by desc doc_url"),
			flags: func(f *pflag.FlagSet) {
				f.BoolVar(&used, "used", false, "list only the deprecated features that are in use")
			},
		}),
		{
			use: "enable_feature_flag [--opt-in] <all | feature_flag>", minArgs: 1, maxArgs: 1, section: featureFlags, tools: inCtl,
			short: "Checks that a feature flag is supported (all supported flags are always enabled)",
			flags: func(f *pflag.FlagSet) {
				f.BoolP("opt-in", "o", false, "ignored; there are no experimental feature flags")
				f.BoolP("experimental", "e", false, "ignored; there are no experimental feature flags")
			},
			run: func(c *call, args []string) error {
				if args[0] == "all" {
					c.banner("Enabling all feature flags ...")
				} else {
					c.banner("Enabling feature flag %q ...", args[0])
				}
				return c.enableFlags(args[0])
			},
		},
		{
			use: "set_cluster_name <name>", minArgs: 1, maxArgs: 1, section: configuration, tools: inCtl, short: "Sets the cluster name",
			run: func(c *call, args []string) error {
				c.banner("Setting cluster name to %s ...", args[0])
				_, err := c.node.Put(c.ctx, control.Path("cluster-name"), map[string]string{"name": args[0]})
				return c.succeeded(err)
			},
		},
		{
			use: "set_log_level <log_level>", minArgs: 1, maxArgs: 1, section: configuration, tools: inCtl, short: "Sets the node's log level (until the node restarts)",
			run: func(c *call, args []string) error { return c.setLogLevel(args[0]) },
		},
		{
			use: "hash_password <cleartext_password> [--hashing-algorithm <algorithm>]", maxArgs: 1, section: users, tools: inCtl, offline: true,
			short: "Hashes a password for use in a definitions file or with add_user --pre-hashed-password",
			flags: func(f *pflag.FlagSet) {
				f.StringVar(&algorithm, "hashing-algorithm", "sha256", "hashing algorithm: sha256, sha512 or pbkdf2_sha256")
			},
			run: func(c *call, args []string) error { return c.hashPassword(args, algorithm) },
		},
	}
}

func (c *call) enableFlags(name string) error {
	names := []string{name}
	if name == "all" {
		var err error
		if names, err = c.names("feature-flags"); err != nil {
			return err
		}
	}
	for _, name := range names {
		_, err := c.node.Put(c.ctx, control.Path("feature-flags", name, "enable"), map[string]any{})
		if r, ok := errors.AsType[*control.Refusal](err); ok && (r.Code == http.StatusNotFound || r.Code == http.StatusBadRequest) {
			node, err := c.nodeName()
			if err != nil {
				return err
			}
			return &failure{code: exitUsage, text: "This feature flag is not supported by node " + node}
		}
		if err != nil {
			return err
		}
	}
	return c.succeeded(nil)
}

func (c *call) setLogLevel(level string) error {
	if _, err := logs.ParseLevel(level); err != nil {
		return &failure{code: exitUnavailable, text: fmt.Sprintf("level %s is not supported. Try one of debug, info, warning, error, critical, none", level)}
	}
	c.banner("Setting log level to %q ...", level)
	return c.succeeded(c.sendAdminCommand(http.MethodPut, level, "log", "level"))
}

func (c *call) hashPassword(args []string, algorithm string) error {
	names := map[string]string{"sha256": auth.SHA256, "sha512": auth.SHA512, "pbkdf2sha256": auth.PBKDF2}
	name, known := names[strings.NewReplacer("-", "", "_", "").Replace(strings.ToLower(algorithm))]
	if !known {
		return badArgument("Bad argument: unsupported hashing algorithm: " + algorithm)
	}
	if len(args) == 1 && args[0] == "" {
		return badArgument("Bad argument: password cannot be an empty string")
	}
	c.banner("Will hash provided password")
	password := strings.Join(args, "")
	if len(args) == 0 {
		var err error
		if password, err = c.firstLine("Password"); err != nil {
			return err
		}
	}
	return c.message(base64.StdEncoding.EncodeToString(auth.NewPasswordHash(name, password)))
}
