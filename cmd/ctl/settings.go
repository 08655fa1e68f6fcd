package ctl

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"strings"

	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/cmd/encrypted"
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
				c.out.banner("Listing deprecated features in use ...")
			} else {
				c.out.banner("Listing deprecated features ...")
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
					c.out.banner("Enabling all feature flags ...")
				} else {
					c.out.banner("Enabling feature flag %q ...", args[0])
				}
				return enableFlags(c, args[0])
			},
		},
		{
			use: "set_cluster_name <name>", minArgs: 1, maxArgs: 1, section: configuration, tools: inCtl, short: "Sets the cluster name",
			run: func(c *call, args []string) error {
				c.out.banner("Setting cluster name to %s ...", args[0])
				_, err := c.node.Put(c.ctx, control.Path("cluster-name"), map[string]string{"name": args[0]})
				return c.succeeded(err)
			},
		},
		{
			use: "set_log_level <log_level>", minArgs: 1, maxArgs: 1, section: configuration, tools: inCtl, short: "Sets the node's log level (until the node restarts)",
			run: func(c *call, args []string) error { return setLogLevel(c, args[0]) },
		},
		{
			use: "hash_password <cleartext_password> [--hashing-algorithm <algorithm>]", maxArgs: 1, section: users, tools: inCtl, offline: true,
			short: "Hashes a password for use in a definitions file or with add_user --pre-hashed-password",
			flags: func(f *pflag.FlagSet) {
				f.StringVar(&algorithm, "hashing-algorithm", "sha256", "hashing algorithm: sha256, sha512 or pbkdf2_sha256")
			},
			run: func(c *call, args []string) error { return hashPassword(c, args, algorithm) },
		},
	}
}

// enableFlags enables one flag, or "all".
func enableFlags(c *call, name string) error {
	_, err := c.node.Put(c.ctx, control.Path("feature-flags", name, "enable"), map[string]any{})
	if !isNotFound(err) && refusedWith(err, http.StatusBadRequest) == nil {
		return c.succeeded(err)
	}
	node, err := c.node.name()
	if err != nil {
		return err
	}
	return &failure{code: exitUsage, text: "This feature flag is not supported by node " + node,
		precise: fmt.Sprintf("Feature flag '%s' is not supported by node %s", name, node)}
}

func setLogLevel(c *call, level string) error {
	if _, err := logs.ParseLevel(level); err != nil {
		return &failure{code: exitUnavailable, text: fmt.Sprintf("level %s is not supported. Try one of debug, info, warning, error, critical, none", level)}
	}
	c.out.banner("Setting log level to %q ...", level)
	return c.succeeded(sendAdminCommand(c, http.MethodPut, level, "log", "level"))
}

func hashPassword(c *call, args []string, algorithm string) error {
	names := map[string]string{"sha256": auth.SHA256, "sha512": auth.SHA512, "pbkdf2sha256": auth.PBKDF2}
	name, known := names[strings.NewReplacer("-", "", "_", "").Replace(strings.ToLower(algorithm))]
	if !known {
		return badArgument("Bad argument: unsupported hashing algorithm: " + algorithm)
	}
	if len(args) == 1 && args[0] == "" {
		return badArgument("Bad argument: password cannot be an empty string")
	}
	c.out.banner("Will hash provided password")
	password := strings.Join(args, "")
	if len(args) == 0 {
		var err error
		if password, err = c.firstLine("Password"); err != nil {
			return err
		}
	}
	return c.out.message(base64.StdEncoding.EncodeToString(auth.NewPasswordHash(name, password)))
}

// encryptionCommands returns the commands that encrypt and decrypt configuration values.
func encryptionCommands() []*command {
	const arguments = " value passphrase [--cipher <cipher>] [--hash <hash>] [--iterations <iterations>]"
	const asked = "Omitted arguments are read from standard input, one per line."
	var key encrypted.Key
	flags := func(f *pflag.FlagSet) {
		f.StringVar(&key.Cipher, "cipher", encrypted.DefaultCipher, "cipher to use; list_ciphers shows the choices")
		f.StringVar(&key.Hash, "hash", encrypted.DefaultHash, "hash function to use; list_hashes shows the choices")
		f.IntVar(&key.Iterations, "iterations", encrypted.DefaultIterations, "number of hash iterations used to derive the key from the passphrase")
	}
	return []*command{
		{
			use: "encrypt_conf_value" + arguments, maxArgs: 2, section: configuration, tools: inCtl, offline: true, flags: flags,
			short: "Encrypts a value for warren.conf or rabbitmq.conf",
			long:  "Give the value as plain text, or in RabbitMQ's Erlang syntax: `\"text\"` or `<<\"text\">>`. " + asked,
			run:   func(c *call, args []string) error { return encryptValue(c, args, key) },
		},
		{
			use: "decrypt_conf_value" + arguments, minArgs: 1, maxArgs: 2, section: configuration, tools: inCtl, offline: true, flags: flags,
			short: "Decrypts a value from warren.conf or rabbitmq.conf",
			long:  "If you omit the passphrase, it is read from standard input.",
			run:   func(c *call, args []string) error { return decryptValue(c, args, key) },
		},
		{
			use: "list_ciphers", section: configuration, tools: inBoth, offline: true, short: "Lists the ciphers supported for encrypted configuration values",
			run: func(c *call, _ []string) error { return listSupported(c, "ciphers", encrypted.Ciphers()) },
		},
		{
			use: "list_hashes", section: configuration, tools: inBoth, offline: true, short: "Lists the hash functions supported for encrypted configuration values",
			run: func(c *call, _ []string) error { return listSupported(c, "hash algorithms", encrypted.Hashes()) },
		},
	}
}

func listSupported(c *call, what string, names []string) error {
	c.out.banner("Listing supported %s ...", what)
	return c.out.print("["+strings.Join(names, ",")+"]", names)
}

func encryptValue(c *call, args []string, key encrypted.Key) error {
	given, err := valueAndPassphrase(c, args, &key)
	if err != nil {
		return err
	}
	c.out.banner("Encrypting value to be used in rabbitmq.conf...")
	value, err := key.Encrypt(given)
	if err != nil {
		return fmt.Errorf("encrypt the value: %w", err)
	}
	return c.out.print(value, value)
}

func decryptValue(c *call, args []string, key encrypted.Key) error {
	given, err := valueAndPassphrase(c, args, &key)
	if err != nil {
		return err
	}
	c.out.banner("Decrypting a rabbitmq.conf string value...")
	plain, err := key.Decrypt(given.Text)
	if err != nil {
		return &failure{code: exitUnavailable, text: "Failed to decrypt the value: " + err.Error()}
	}
	return c.out.print(plain.Literal(), plain.Text)
}

// valueAndPassphrase returns the value argument, and stores the passphrase in key.
func valueAndPassphrase(c *call, args []string, key *encrypted.Key) (value encrypted.Term, err error) {
	if err := key.Validate(); err != nil {
		return value, badArgument("Bad argument: " + err.Error())
	}
	for _, what := range []string{"Value", "Passphrase"}[len(args):] {
		line, err := c.firstLine(what)
		if err != nil {
			return value, err
		}
		args = append(args, line)
	}
	key.Passphrase = args[1]
	if key.Passphrase == "" { // a node treats an empty passphrase as unset, so it could not decrypt the value
		return value, badArgument("Bad argument: the passphrase is empty")
	}
	if value, err = encrypted.ParseTerm(args[0]); err != nil {
		return value, badArgument("Bad argument: " + err.Error())
	}
	return value, nil
}
