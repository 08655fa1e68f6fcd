package config

import (
	"strings"
	"testing"
)

// These values come from encrypt_conf_value of RabbitMQ 4.2.5, with the passphrase "pass".
const (
	encryptedBunnies = "encrypted:v1qXR7AkvigABl3oSAsM/+W4MP6kq7bUyaufqouFVxHFE+D6XEhMsmZp/s0+xpk7"
	passphrase       = "config_entry_decoder.passphrase = pass"
)

func TestPassphraseIsConfiguredLikeOtherSecrets(t *testing.T) {
	const variable, flag = "WARREN_CONFIG_ENTRY_DECODER_PASSPHRASE", "--config-entry-decoder-passphrase"
	for _, c := range []struct {
		name, line  string
		environment map[string]string
		flags       []string
	}{
		{"in a later line", passphrase, nil, nil},
		{"in a file that a line names", "config_entry_decoder.passphrase = $(</run/p)", nil, nil},
		{"in a variable, over a line", passphrase + "x", map[string]string{variable: "pass"}, nil},
		{"in a file that a variable names", "", map[string]string{variable + "_FILE": "/run/p"}, nil},
		{"by a flag, over a variable", "", map[string]string{variable: "x"}, []string{flag, "pass"}},
		{"in a file that a flag names", "", nil, []string{flag + "-file", "/run/p"}},
	} {
		m := with("product.name = "+encryptedBunnies, c.line)
		m.files["/run/p"], m.environment = "pass\n", c.environment
		if s, err := m.load(c.flags...); err != nil || s.Node.Product != "bunnies" {
			t.Errorf("%s: got %q, %v; want bunnies", c.name, s.Node.Product, err)
		}
	}
}

func TestCipherHashAndIterationsAreConfigurable(t *testing.T) {
	s, err := with(
		"secret = encrypted:HeZb/8SCzbCLKaS6KsZ0VUC/7ErMBIrYA+QsKyQz+MZHhAwpBChU2U5Yin1JbE8wWR6Ern7/6fG5wEbQd+j41/K7si1Ta2XJzZUWSyJYZTY=",
		"config_entry_decoder.passphrase = open sesame", "config_entry_decoder.cipher = aes_256_cbc",
		"config_entry_decoder.hash = sha512", "config_entry_decoder.iterations = 1000").load()
	if want := "a text of more than one block"; err != nil || s.Node.Secret != want {
		t.Errorf("got %q, %v; want %q", s.Node.Secret, err, want)
	}
}

func TestDecryptionErrorIsReportedOnceWithItsLine(t *testing.T) {
	for _, c := range []struct{ first, second, want string }{
		{"", "heartbeat = " + encryptedBunnies, "heartbeat cannot be decrypted: no passphrase is set"},
		{passphrase + "x", "default_pass = " + encryptedBunnies, "default_pass cannot be decrypted: the passphrase, cipher, hash or iteration count is wrong"},
		{passphrase, "default_pass = encrypted:abc", "default_pass cannot be decrypted: the value is not valid Base64"},
		{passphrase, "heartbeat = " + encryptedBunnies, "heartbeat: invalid value (not shown"},
		{"", "config_entry_decoder.passphrase = " + encryptedBunnies, "config_entry_decoder.passphrase cannot be decrypted: the decryption settings themselves"},
		{"", "config_entry_decoder.cipher = rc4", `config_entry_decoder.cipher: invalid value "rc4"`},
	} {
		_, err := with(c.first, c.second).load()
		if want := "/etc/rabbitmq/rabbitmq.conf:2: " + c.want; err == nil || !strings.HasPrefix(err.Error(), want) || strings.Contains(err.Error(), "\n") {
			t.Errorf("%s: got %v, want %s", c.second, err, want)
		}
	}
}

func TestIgnoredEncryptedSettingNeedsNoPassphrase(t *testing.T) {
	if s, err := with("ranch_connection_max = " + encryptedBunnies).load(); err != nil || len(s.Warnings) != 1 {
		t.Errorf("got %v and the warnings %q, want one warning", err, s.Warnings)
	}
}

func TestDecryptedValuesAreMasked(t *testing.T) {
	for _, key := range []string{"default_pass", "default_user", "default_users.app.password", "name"} {
		s, err := with(passphrase, key+" = "+encryptedBunnies).load()
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range s.Effective() {
			if strings.Contains(e.Value, "bunnies") || e.Value == "pass" {
				t.Errorf("%s is encrypted, and %s is shown as %q", key, e.Key, e.Value)
			}
		}
	}
}

func TestDataDirectoryIsFoundWithoutThePassphrase(t *testing.T) {
	if s, err := with("name = n1", "default_pass = "+encryptedBunnies).load(); err == nil || s.Node.DataDir != "data/n1" {
		t.Errorf("got %q, %v; want data/n1 and an error", s.Node.DataDir, err)
	}
}
