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
)

// tokens is the backend oauth2. What is said of one name of the broker, and of one provider, has the same rows as what is
// said of all: their keys stand in a folder of names then.
func (s *Settings) tokens() []Setting {
	server, provider := tokenServer(&s.server), s.provider.rows()
	return slices.Concat(
		[]Setting{{Keys: "auth_oauth2.resource_server_id", Flag: "oauth2-resource-server-id", Value: text(&s.server.ID), Meaning: "what the broker is called in tokens"}},
		provider, server,
		[]Setting{
			{Keys: keysIn(tokenServers, append(onlyOfServer(&s.server), server...)), Read: lines, Value: parsed(&s.servers, "lines", listed),
				Meaning: "further names of the broker in tokens, each with rules of its own: what is not said of one is as above. A token is for the one that its audience names"},
			{Keys: keysIn(tokenProviders, provider), Read: lines, Value: parsed(&s.providers, "lines", listed), Meaning: "further identity providers, by names of yours"},
			{Keys: "auth_oauth2.default_oauth_provider", Value: text(&s.server.Provider), Meaning: "which of them signs tokens, unless a resource server has its own (default: what is said above)"},
		})
}

// tokenServer is what can be said of each name of the broker.
func tokenServer(o *oauth2.Server) []Setting {
	return []Setting{
		{Keys: "auth_oauth2.scope_prefix", Flag: "oauth2-scope-prefix", Value: text(&o.ScopePrefix), Meaning: "how scopes begin that are meant for the broker (default: its id and a dot; '' means no prefix)"},
		{Keys: "auth_oauth2.additional_scopes_key", Flag: "oauth2-additional-scopes-key", Value: text(&o.ScopesClaim), Meaning: "more claims of tokens with scopes, with spaces between them; dots lead into one"},
		{Keys: "auth_oauth2.scope_pattern_syntax", Flag: "oauth2-scope-syntax", Default: "wildcard", Value: oneOf(&o.Expressions, choice[bool]{"wildcard", false}, choice[bool]{"regex", true}),
			Meaning: "how names are matched in scopes: by patterns with asterisks, or by regular expressions for the whole name"},
		{Keys: "auth_oauth2.resource_server_type", Flag: "oauth2-resource-server-type", Value: text(&o.Type), Meaning: "type of rich authorization requests in tokens (RFC 9396) that are meant for the broker"},
		{Keys: "auth_oauth2.preferred_username_claims.$", Flag: "oauth2-username-claims", Read: items, Value: words(&o.UsernameClaims),
			Meaning: "claims that name the user, before sub and client_id"},
		{Keys: "auth_oauth2.verify_aud", Flag: "oauth2-verify-aud", Default: "true", Value: oneOf(&o.AnyAudience, choice[bool]{"true", false}, choice[bool]{"false", true}),
			Meaning: "tokens must name the broker as their audience"},
		{Keys: "auth_oauth2.verify_issuer", Flag: "oauth2-verify-issuer", Default: "false", Value: boolean(&o.VerifyIssuer),
			Meaning: "refuse tokens whose iss claim differs from the configured issuer of their provider; when false, they are accepted and a warning is logged"},
		{Keys: "auth_oauth2.require_exp", Flag: "oauth2-require-exp", Default: "true", Value: oneOf(&o.Endless, choice[bool]{"true", false}, choice[bool]{"false", true}),
			Meaning: "tokens must have an end (exp); one without counts for as long as its connection lasts"},
		{Keys: "auth_oauth2.scope_aliases.$ auth_oauth2.scope_aliases.$.alias auth_oauth2.scope_aliases.$.scope", Flag: "oauth2-scope-aliases", Value: parsed(&o.Aliases, "object", aliases), Read: aliased,
			Meaning: "scopes that stand for others, which have spaces between them"},
	}
}

// onlyOfServer is what is said of single ones alone.
func onlyOfServer(o *oauth2.Server) []Setting {
	return []Setting{{Keys: "auth_oauth2.id", Value: text(&o.ID)}, {Keys: "auth_oauth2.oauth_provider_id", Value: text(&o.Provider)}}
}

// tokenProvider is what is said of an identity provider.
type tokenProvider struct {
	oauth2.Provider
	tls         tlsfiles.Client
	signingKeys map[string]string // files by the keys' ids
}

func (p *tokenProvider) rows() []Setting {
	return []Setting{
		{Keys: "auth_oauth2.issuer", Flag: "oauth2-issuer", Value: text(&p.Issuer), Meaning: "address of the identity provider, which says there where its keys are"},
		{Keys: "auth_oauth2.discovery_endpoint_path", Flag: "oauth2-discovery-path", Value: text(&p.MetadataPath), Meaning: "where it does so (default: .well-known/openid-configuration)"},
		{Keys: "auth_oauth2.discovery_endpoint_params.$", Value: parsed(&p.MetadataParams, "object", object), Read: namedTexts, Meaning: "what it wants to hear for that"},
		{Keys: "auth_oauth2.jwks_uri auth_oauth2.jwks_url", Flag: "oauth2-jwks-uri", Value: text(&p.KeysURL), Meaning: "address of its keys (default: what the issuer says)"},
		{Keys: "auth_oauth2.signing_keys.$", Flag: "oauth2-signing-keys", Value: parsed(&p.signingKeys, "object", object), Read: namedTexts,
			Meaning: "files with keys that tokens may be signed with, by their ids: public keys or certificates in PEM, or keys in JSON, which may be secrets (HS256)"},
		{Keys: "auth_oauth2.default_key", Flag: "oauth2-default-key", Value: text(&p.DefaultKey), Meaning: "id of the key of tokens that name none"},
		{Keys: "auth_oauth2.algorithms.$", Flag: "oauth2-algorithms", Read: items, Value: parsed(&p.Algorithms, "list", someOrNil), Meaning: "how tokens may be signed, such as RS256 (default: in every way that fits a key)"},
		{Keys: "auth_oauth2.https.cacertfile", Flag: "oauth2-ca", Value: text(&p.tls.CA), Meaning: "PEM file with the authorities of the provider's certificate (default: the system's)"},
		{Keys: "auth_oauth2.https.verify auth_oauth2.https.peer_verification", Flag: "oauth2-verify", Default: "verify_peer", Value: unverified(&p.tls.Unverified),
			Meaning: "whether that certificate is checked: verify_peer or verify_none"},
	}
}

// object reads texts by their names.
func object(s string) (texts map[string]string, err error) {
	if s == "" {
		return nil, nil
	}
	if json.Unmarshal([]byte(s), &texts) != nil {
		return nil, fmt.Errorf(`%q is no object of texts as in {"name":"text"}`, s)
	}
	return texts, nil
}

// namedTexts makes an object of keys that end in a name of the operator's.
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
		panic(err) // texts are always JSON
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

// aliased reads both forms that RabbitMQ has: scope_aliases.<alias> = <scopes>, and pairs of
// .<number>.alias and .<number>.scope for aliases that cannot stand in a key.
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

// someOrNil reads a list; without items it is nil.
func someOrNil(s string) ([]string, error) {
	if list := split(s); len(list) > 0 {
		return list, nil
	}
	return nil, nil
}

// readKeys reads the files of a provider's keys.
func (p *tokenProvider) readKeys(folder string, from conf.Sources) error {
	var errs []error
	for id, file := range p.signingKeys {
		text, err := from.Read(file)
		var key any
		if err == nil {
			key, err = oauth2.ParseKey(text)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("%ssigning_keys.%s: %s: %w", folder, id, file, err))
			continue
		}
		if p.Keys == nil {
			p.Keys = make(map[string]any)
		}
		p.Keys[id] = key
	}
	return errors.Join(errs...)
}

func isScopePrefix(line conf.Setting) bool { return line.Key == "auth_oauth2.scope_prefix" }

// completeTokens makes the names of the broker, and their providers, of what is said of all and of each.
func (s *Settings) completeTokens(from conf.Sources) error {
	auth := &s.Node.Auth
	auth.OAuth2.Providers, auth.ProviderTLS = make(map[string]oauth2.Provider), make(map[string]tlsfiles.Client)
	var errs []error
	add := func(name, folder string, p *tokenProvider) {
		errs = append(errs, p.readKeys(folder, from))
		auth.OAuth2.Providers[name], auth.ProviderTLS[name] = p.Provider, p.tls
	}
	add("", "auth_oauth2.", &s.provider)
	for _, one := range entries(tokenProviders, s.providers) {
		p := new(tokenProvider)
		errs = append(errs, one.tell(p.rows()))
		add(one.name, one.folder, p)
	}
	s.server.NoScopePrefix = s.server.ScopePrefix == "" && s.told("oauth2-scope-prefix")
	if s.server.ID != "" {
		auth.OAuth2.Servers = append(auth.OAuth2.Servers, s.server)
	}
	for _, one := range entries(tokenServers, s.servers) {
		server := s.server
		server.ID = one.name
		errs = append(errs, one.tell(append(onlyOfServer(&server), tokenServer(&server)...)))
		server.NoScopePrefix = server.ScopePrefix == "" && (s.told("oauth2-scope-prefix") || slices.ContainsFunc(one.says, isScopePrefix))
		auth.OAuth2.Servers = append(slices.DeleteFunc(auth.OAuth2.Servers, func(o oauth2.Server) bool { return o.ID == server.ID }), server)
	}
	return errors.Join(errs...)
}
