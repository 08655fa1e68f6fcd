package config

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/auth/oauth2"
	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/cmd/conf"
	"github.com/warrenmq/warren/cmd/config/internal/advanced"
	"github.com/warrenmq/warren/internal/xmaps"
)

// tokens returns the settings of the OAuth 2 backend. Each named resource server or provider has the same settings under its own key
// prefix.
func (s *Settings) tokens() []Setting {
	server, provider := tokenServer(&s.server), s.provider.rows()
	return slices.Concat(
		[]Setting{{Keys: "auth_oauth2.resource_server_id", Flag: "oauth2-resource-server-id", Value: text(&s.server.ID),
			Meaning: "Resource server ID that identifies the broker in tokens. It is the expected audience and the default scope prefix."}},
		provider, server,
		[]Setting{
			{Keys: keysIn(tokenServers, append(onlyOfServer(&s.server), server...)), Read: lines, Value: parsed(&s.servers, "lines", listed),
				Meaning: "Additional resource servers, each with its own settings. A token's audience selects the resource server. " +
					"Omitted keys inherit the corresponding auth_oauth2.* setting."},
			{Keys: keysIn(tokenProviders, provider), Read: lines, Value: parsed(&s.providers, "lines", listed),
				Meaning: "Additional identity providers, each under a name that you choose."},
			{Keys: "auth_oauth2.allow_plain_http", Flag: "oauth2-allow-plain-http", Default: "false", Value: boolean(&s.plainHTTPProviders),
				Meaning: "Allow http:// in the issuer and jwks_uri of identity providers, including those on loopback. An attacker on the network can then log in as any user."},
			{Keys: "auth_oauth2.default_oauth_provider", Value: text(&s.server.Provider),
				Meaning: "Name of the identity provider in auth_oauth2.oauth_providers that signs tokens, unless a resource server sets its own (default: " +
					"the provider configured by the top-level auth_oauth2 keys)."},
		})
}

// tokenServer returns the settings that can be set both globally and per resource server.
func tokenServer(o *oauth2.Server) []Setting {
	return []Setting{
		{Keys: "auth_oauth2.scope_prefix", Flag: "oauth2-scope-prefix", Value: text(&o.ScopePrefix),
			Meaning: "Prefix of the scopes that apply to the broker. Use '' for no prefix (default: the resource server ID followed by a dot)."},
		{Keys: "auth_oauth2.additional_scopes_key", Flag: "oauth2-additional-scopes-key", Value: text(&o.ScopesClaim),
			Meaning: "Additional token claims that contain scopes, separated by spaces. Use dots to refer to a nested claim."},
		{Keys: "auth_oauth2.scope_pattern_syntax", Flag: "oauth2-scope-syntax", Default: "wildcard",
			Value:   oneOf(&o.Expressions, choice[bool]{"wildcard", false}, choice[bool]{"regex", true}),
			Meaning: "Syntax of the name patterns in scopes: wildcard (* matches any text) or regex (a regular expression that must match the whole name)."},
		{Keys: "auth_oauth2.resource_server_type", Flag: "oauth2-resource-server-type", Value: text(&o.Type),
			Meaning: "Type of the rich authorization requests (RFC 9396) in a token that apply to the broker."},
		{Keys: "auth_oauth2.preferred_username_claims.$", Flag: "oauth2-username-claims", Read: items, Value: words(&o.UsernameClaims),
			Meaning: "Token claims that provide the username, comma separated. They are tried in order, before sub and client_id."},
		{Keys: "auth_oauth2.verify_aud", Flag: "oauth2-verify-aud", Default: "true",
			Value:   oneOf(&o.AnyAudience, choice[bool]{"true", false}, choice[bool]{"false", true}),
			Meaning: "Require the token's audience (aud) to include the resource server ID."},
		{Keys: "auth_oauth2.verify_issuer", Flag: "oauth2-verify-issuer", Default: "false", Value: boolean(&o.VerifyIssuer),
			Meaning: "Refuse a token whose iss claim differs from the configured issuer of its identity provider. " +
				"When false, the token is accepted and a warning is logged."},
		{Keys: "auth_oauth2.require_exp", Flag: "oauth2-require-exp", Default: "true",
			Value:   oneOf(&o.Endless, choice[bool]{"true", false}, choice[bool]{"false", true}),
			Meaning: "Require tokens to have an expiration time (exp). When false, a token without one stays valid until its connection closes."},
		{Keys: "auth_oauth2.scope_aliases.$ auth_oauth2.scope_aliases.$.alias auth_oauth2.scope_aliases.$.scope",
			Flag: "oauth2-scope-aliases", Value: parsed(&o.Aliases, "object", aliases), Read: aliased,
			Meaning: "Scope aliases. Each alias expands to a list of scopes separated by spaces."},
	}
}

// onlyOfServer returns the settings that can be set only per resource server, not globally.
func onlyOfServer(o *oauth2.Server) []Setting {
	return []Setting{{Keys: "auth_oauth2.id", Value: text(&o.ID)}, {Keys: "auth_oauth2.oauth_provider_id", Value: text(&o.Provider)}}
}

// tokenProvider holds the settings of an identity provider.
type tokenProvider struct {
	oauth2.Provider
	tls         tlsfiles.Client
	signingKeys map[string]string // paths of the signing key files, by key ID
}

func (p *tokenProvider) rows() []Setting {
	return append([]Setting{
		{Keys: "auth_oauth2.issuer", Flag: "oauth2-issuer", Value: text(&p.Issuer),
			Meaning: "URL of the identity provider. The node finds the signing keys through the provider's OpenID Connect discovery document."},
		{Keys: "auth_oauth2.discovery_endpoint_path", Flag: "oauth2-discovery-path", Value: text(&p.MetadataPath),
			Meaning: "Path of the discovery document under the issuer URL (default: .well-known/openid-configuration)."},
		{Keys: "auth_oauth2.discovery_endpoint_params.$", Value: parsed(&p.MetadataParams, "object", object), Read: namedTexts,
			Meaning: "Extra query parameters sent with the request for the discovery document."},
		{Keys: "auth_oauth2.jwks_uri auth_oauth2.jwks_url", Flag: "oauth2-jwks-uri", Value: text(&p.KeysURL),
			Meaning: "URL of the identity provider's signing keys (default: taken from the discovery document)."},
		{Keys: "auth_oauth2.signing_keys.$", Flag: "oauth2-signing-keys", Value: parsed(&p.signingKeys, "object", object), Read: namedTexts,
			Meaning: "Files with token signing keys, by key ID. A file holds a PEM public key, a PEM certificate or a JSON key. " +
				"A JSON key can be a shared secret (HS256)."},
		{Keys: "auth_oauth2.default_key", Flag: "oauth2-default-key", Value: text(&p.DefaultKey), Meaning: "ID of the signing key for tokens that have no key ID."},
		{Keys: "auth_oauth2.algorithms.$", Flag: "oauth2-algorithms", Read: items, Value: parsed(&p.Algorithms, "list", someOrNil),
			Meaning: "Accepted token signature algorithms, such as RS256 (default: every algorithm that fits the signing key)."},
		{Keys: "auth_oauth2.https.cacertfile", Flag: "oauth2-ca", Value: text(&p.tls.CA),
			Meaning: "PEM file with the CA certificates that verify the identity provider (default: the system's CA certificates)."},
		{Keys: "auth_oauth2.https.verify auth_oauth2.https.peer_verification", Flag: "oauth2-verify", Default: "verify_peer", Value: unverified(&p.tls.Unverified),
			Meaning: "Whether to verify the TLS certificate of the identity provider: verify_peer or verify_none."},
	}, outgoingTLS("auth_oauth2.https", "the identity provider", &p.tls)...)
}

// object parses a JSON object of strings.
func object(s string) (texts map[string]string, err error) {
	if s == "" {
		return nil, nil
	}
	if json.Unmarshal([]byte(s), &texts) != nil {
		return nil, fmt.Errorf(`%q is not a JSON object with string values, such as {"name":"text"}`, s)
	}
	return texts, nil
}

// namedTexts turns lines of the form <prefix>.<name> = <value> into a JSON object that maps each name to its value.
func namedTexts(found []conf.Setting) string {
	texts := make(map[string]string)
	for _, s := range found {
		texts[last(s.Key)] = s.Value
	}
	return inJSON(texts)
}

func inJSON(texts map[string]string) string {
	b, err := json.Marshal(texts)
	if err != nil {
		panic(err) // marshaling strings cannot fail
	}
	return string(b)
}

func aliases(s string) (map[string][]string, error) {
	texts, err := object(s)
	if texts == nil {
		return nil, err
	}
	scopes := make(map[string][]string)
	for alias, text := range texts {
		scopes[alias] = strings.Fields(text)
	}
	return scopes, nil
}

// aliased reads scope aliases in both of RabbitMQ's forms. The first form is scope_aliases.<alias> = <scopes>. The second is a pair of
// keys, .<number>.alias and .<number>.scope, for aliases that cannot appear in a key.
func aliased(found []conf.Setting) string {
	texts, names, scopes := make(map[string]string), make(map[string]string), make(map[string]string)
	for _, s := range found {
		words := conf.Words(s.Key)
		switch number := words[2]; {
		case len(words) == 3:
			texts[number] = s.Value
		case words[3] == "alias":
			names[number] = s.Value
		default:
			scopes[number] = s.Value
		}
	}
	for number, name := range names {
		texts[name] = scopes[number]
	}
	return inJSON(texts)
}

// someOrNil parses a list. It returns nil for an empty list.
func someOrNil(s string) ([]string, error) {
	if list := split(s); len(list) > 0 {
		return list, nil
	}
	return nil, nil
}

// readKeys loads a provider's signing key files.
func (p *tokenProvider) readKeys(prefix string, from conf.Sources) error {
	var errs []error
	for id, file := range p.signingKeys {
		var text []byte
		var key any
		var err error
		if inline, is := strings.CutPrefix(file, advanced.InlineKey); is {
			text, file = unindented(inline), advancedFile
		} else {
			text, err = from.Read(file)
		}
		if err == nil {
			key, err = oauth2.ParseKey(tlsfiles.DecodeText(text))
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("%ssigning_keys.%s: %s: %w", prefix, id, file, err))
			continue
		}
		xmaps.Put(&p.Keys, id, key)
	}
	return errors.Join(errs...)
}

// unindented removes the spaces around each line, which Erlang's PEM decoder accepts.
func unindented(text string) (lines []byte) {
	for line := range strings.Lines(text) {
		lines = append(lines, strings.TrimSpace(line)+"\n"...)
	}
	return lines
}

func isScopePrefix(line conf.Setting) bool { return line.Key == "auth_oauth2.scope_prefix" }

// completeTokens builds the resource servers and their providers from the global settings and the named sections.
func (s *Settings) completeTokens(from conf.Sources) error {
	auth := &s.Node.Auth
	auth.OAuth2.Providers, auth.ProviderTLS = make(map[string]oauth2.Provider), make(map[string]tlsfiles.Client)
	var errs []error
	add := func(name, prefix string, p *tokenProvider) {
		errs = append(errs, p.readKeys(prefix, from))
		auth.OAuth2.Providers[name], auth.ProviderTLS[name] = p.Provider, p.tls
	}
	add("", "auth_oauth2.", &s.provider)
	for _, one := range entries(tokenProviders, s.providers) {
		p := new(tokenProvider)
		p.tls.Versions, p.tls.Ciphers = s.provider.tls.Versions, s.provider.tls.Ciphers // these have no keys in a named section
		errs = append(errs, one.apply(p.rows()))
		add(one.name, one.prefix, p)
	}
	s.server.NoScopePrefix = s.server.ScopePrefix == "" && s.isSet("oauth2-scope-prefix")
	if s.server.ID != "" {
		auth.OAuth2.Servers = append(auth.OAuth2.Servers, s.server)
	}
	for _, one := range entries(tokenServers, s.servers) {
		server := s.server
		server.ID = one.name
		errs = append(errs, one.apply(append(onlyOfServer(&server), tokenServer(&server)...)))
		server.NoScopePrefix = server.ScopePrefix == "" && (s.isSet("oauth2-scope-prefix") || slices.ContainsFunc(one.lines, isScopePrefix))
		auth.OAuth2.Servers = append(slices.DeleteFunc(auth.OAuth2.Servers, func(o oauth2.Server) bool { return o.ID == server.ID }), server)
	}
	return errors.Join(errs...)
}
