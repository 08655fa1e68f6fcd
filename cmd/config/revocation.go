package config

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/cmd/config/internal/advanced"
	"github.com/warrenmq/warren/internal/certs"
)

// crlCheck returns the setting crl_check. prefixes are in order of precedence.
func crlCheck(r *certs.Revocation, prefixes ...string) Setting {
	type mode = choice[certs.CRLCheck]
	v := oneOf(&r.Check, mode{"false", certs.CheckNone}, mode{"true", certs.CheckChain}, mode{"peer", certs.CheckPeer},
		mode{"best_effort", certs.CheckBestEffort})
	return Setting{Keys: keysUnder(prefixes, "crl_check"), Default: "false",
		Value: v.withWord("none", certs.CheckNone), // earlier releases accept it for identity providers
		Meaning: "Which of a peer's certificates to check against the revocation lists in " + prefixes[0] + ".crl_sources: true (the whole chain), " +
			"peer (only its own), best_effort (the whole chain, but an unknown status passes) or false."}
}

// crlSources returns the setting crl_sources.
func crlSources(r *certs.Revocation, prefixes ...string) Setting {
	return Setting{Keys: keysUnder(prefixes, "crl_sources.$", "crl_sources.$.path"), Read: lines, Value: parsed(&r.Dirs, "lines", crlDirectories),
		Meaning: "Directories with revocation lists for " + prefixes[0] + ".crl_check. Set each source to dir, and its path to the directory."}
}

// crlDirectories converts the lines of crl_sources to certs.Revocation.Dirs.
func crlDirectories(text string) (string, error) {
	found, err := listed(text)
	if err != nil {
		return "", err
	}
	values := make(map[string]string)
	for _, line := range found {
		values[line.Key] = line.Value
	}
	var dirs []string
	for _, line := range found {
		source := strings.TrimSuffix(line.Key, ".path")
		name, dir := "crl_sources."+last(source), values[source+".path"]
		switch {
		case values[source] != "dir" || dir == "":
			return "", fmt.Errorf("set %s to dir, and %[1]s.path to a directory", name)
		case !slices.Contains(dirs, dir):
			dirs = append(dirs, dir)
		}
	}
	return strings.Join(dirs, "\n"), nil
}

// checkRevocation refuses a crl_check without lists, and warns about revocation settings that have no effect.
func (s *Settings) checkRevocation() (errs error) {
	all := s.peerVerification()
	for _, prefix := range slices.Sorted(maps.Keys(all)) {
		c := all[prefix]
		switch on := c.Revocation.Check != certs.CheckNone; {
		case on && c.Revocation.Dirs == "":
			// best_effort passes every certificate that has no list. A link's URI can turn verification on.
			needless := c.Revocation.Check == certs.CheckBestEffort || (c.Unverified && !strings.HasPrefix(prefix, "amqp"))
			errs = errors.Join(errs, s.refuseCRLCheck(prefix, needless))
		case on && c.Unverified:
			s.warn("%scrl_check applies only to certificates that are verified; set %[1]sverify = verify_peer", prefix)
		case !on && c.Revocation.Dirs != "":
			s.warn("%scrl_sources has no effect without %[1]scrl_check", prefix)
		}
	}
	return errs
}

// refuseCRLCheck refuses a check that has no lists, and turns it off if it is waived. A needless check would refuse no peer.
func (s *Settings) refuseCRLCheck(prefix string, needless bool) error {
	provider, ofProvider := "", false
	for name := range s.Node.Auth.ProviderTLS {
		if providerPrefix(name)+"https." == prefix {
			provider, ofProvider = name, true
		}
	}
	r := refusal{name: prefix + "crl_check", problem: "has no revocation lists, and ignoring it would weaken security",
		remedy: fmt.Sprintf("set %scrl_sources.1 to dir, and %[1]scrl_sources.1.path to their directory", prefix)}
	row := s.table[slices.IndexFunc(s.table, func(row *Setting) bool {
		return row.Key() == r.name || (provider != "" && strings.HasPrefix(row.Key(), tokenProviders))
	})]
	if r.place = row.source; provider == "" {
		r.name = row.setAs
	}
	inTerms := slices.ContainsFunc(s.erlang.entries, func(e advanced.Entry) bool { return e.Name == row.setAs })
	if inTerms {
		r.remedy = `add {crl_cache, {ssl_crl_hash_dir, {internal, [{dir, "/path"}]}}} beside it`
	}
	switch waived := slices.Contains(s.refusals.waived, r.name); {
	case needless:
		s.warn("%s: %s has no effect without revocation lists and verify_peer; %s", r.place, r.name, r.remedy)
	case waived:
		s.refusals.add(r)
	case strings.HasPrefix(prefix, "web_") && !inTerms: // as in earlier releases, only that plugin stays off
		s.markInvalid(pluginOf(prefix), r.err())
		return nil
	default:
		s.refusals.add(r)
		return nil
	}
	if ofProvider {
		c := s.Node.Auth.ProviderTLS[provider]
		c.Revocation.Check = certs.CheckNone
		s.Node.Auth.ProviderTLS[provider] = c
	}
	if provider != "" { // the row has all named providers
		return nil
	}
	return row.set("false", row.source, row.setAs)
}

// peerVerification returns the settings that verify peers, of listeners too, by their key prefix.
func (s *Settings) peerVerification() map[string]tlsfiles.Client {
	n := &s.Node
	files := map[string]tlsfiles.Client{
		"amqp_client.ssl_options.": n.LinkTLS.AMQP091, "amqp10_client.ssl_options.": n.LinkTLS.AMQP10,
		"auth_http.ssl_options.": n.Auth.HTTPService.TLS, "auth_ldap.ssl_options.": n.Auth.LDAPTLS,
		"definitions.tls.": s.definitionsTLS, "log.syslog.ssl_options.": s.syslogTLS, "xmpp.ssl_options.": n.XMPP.TLS,
	}
	for name, c := range n.Auth.ProviderTLS {
		files[providerPrefix(name)+"https."] = c
	}
	shared := n.TLS // a listener without a certificate of its own inherits these options, and can be the one that verifies clients
	for prefix, f := range map[string]tlsfiles.Files{
		"management.ssl.": n.Management.TLS, "prometheus.ssl.": n.MetricsFiles,
		"web_stomp.ssl.": n.Protocols.WebSTOMP.TLS, "web_mqtt.ssl.": n.Protocols.WebMQTT.TLS, "web_amqp.tls.": n.Protocols.WebAMQP.TLS,
	} {
		if f.Cert == "" {
			f.ClientCerts, shared.ClientCerts = max(f.ClientCerts, n.TLS.ClientCerts), max(f.ClientCerts, shared.ClientCerts)
		}
		files[prefix] = clientVerification(f)
	}
	files["ssl_options."] = clientVerification(shared)
	return files
}

func clientVerification(f tlsfiles.Files) tlsfiles.Client {
	return tlsfiles.Client{CA: f.CA, PartialChain: f.PartialChain, Unverified: f.ClientCerts == tlsfiles.NoClientCerts, Revocation: f.Revocation}
}
