package config

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"slices"

	"github.com/warrenmq/warren/broker/auth/oauth2"
)

// signIn returns the OAuth 2 settings of the management UI.
func (s *Settings) signIn() []Setting {
	login := logIn(&s.login)
	return slices.Concat([]Setting{
		{Keys: "management.oauth_enabled", Flag: "management-oauth", Default: "false", Value: boolean(&s.signsIn),
			Meaning: "Let users log in to the management UI through the identity provider. This requires the oauth2 backend in auth_backends."},
		{Keys: "management.oauth_disable_basic_auth", Flag: "management-oauth-only", Default: "true",
			Value:   oneOf(&s.Node.Management.Passwords, choice[bool]{"true", false}, choice[bool]{"false", true}),
			Meaning: "Hide the password form of the management UI when OAuth 2 login is enabled. The HTTP API still accepts passwords."},
		{Flag: "management-url", Value: parsed(&s.Node.Management.URL, "address", webAddress),
			Meaning: "Public URL of the management UI, such as https://rabbit.example.com/. The identity provider redirects users to it after login. " +
				"Set this URL if a proxy rewrites the Host header, or if a proxy terminates TLS and you use a client secret (default: taken from the browser's request)."},
	}, login, []Setting{
		{Keys: keysIn(loginServers, append(onlyOfLogin(new(loginOption)), login...)), Secret: true, Read: lines, Value: parsed(&s.logins, "lines", listed),
			Meaning: "Login settings for each resource server in auth_oauth2.resource_servers. " +
				"Users choose a resource server on the login page. label is its display name, and disabled hides it. " +
				"Omitted keys inherit the corresponding management.oauth_* setting."},
	})
}

// logIn returns the management UI's OAuth 2 settings that can be set both globally and for each choice on the login page.
func logIn(in *oauth2.SignInConfig) []Setting {
	return []Setting{
		{Keys: "management.oauth_client_id", Flag: "management-oauth-client-id", Value: text(&in.ClientID), Meaning: "OAuth 2 client ID of the management UI."},
		{Keys: "management.oauth_client_secret", Flag: "management-oauth-client-secret", Secret: true, Value: text(&in.ClientSecret),
			Meaning: "OAuth 2 client secret of the management UI, if the identity provider requires one. It is never sent to the browser."},
		{Keys: "management.oauth_scopes", Flag: "management-oauth-scopes", Default: "openid profile", Value: text(&in.Scopes),
			Meaning: "Scopes that the management UI requests, separated by spaces."},
		{Keys: "management.oauth_provider_url", Flag: "management-oauth-provider", Value: text(&in.Provider),
			Meaning: "URL of the identity provider for management UI logins (default: the value of auth_oauth2.issuer)."},
		{Keys: "management.oauth_metadata_url", Flag: "management-oauth-metadata", Value: text(&in.MetadataURL),
			Meaning: "URL of the OpenID Connect discovery document for management UI logins (default: /.well-known/openid-configuration under the provider URL)."},
		{Keys: "management.oauth_authorization_endpoint_params.$", Value: tags(&in.AuthorizationParams), Read: lines,
			Meaning: "Extra parameters sent to the identity provider's authorization endpoint when a user logs in."},
		{Keys: "management.oauth_token_endpoint_params.$", Value: tags(&in.TokenParams), Read: lines,
			Meaning: "Extra parameters sent to the identity provider's token endpoint when an authorization code is exchanged for a token."},
	}
}

// loginOption is one of the choices on the login page.
type loginOption struct {
	oauth2.SignInConfig
	disabled bool
}

// onlyOfLogin returns the OAuth 2 settings that can be set only for one choice on the login page, not globally.
func onlyOfLogin(p *loginOption) []Setting {
	return []Setting{{Keys: "management.id", Value: text(&p.Server)}, {Keys: "management.label", Value: text(&p.Label)},
		{Keys: "management.disabled", Value: boolean(&p.disabled)}}
}

func webAddress(s string) (string, error) {
	if u, err := url.Parse(s); s != "" && (err != nil || (u.Scheme != "https" && u.Scheme != "http") || u.Host == "") {
		return "", fmt.Errorf("%q is not a valid URL; use the form https://rabbit.example.com/", s)
	}
	return s, nil
}

// completeSignIn adds one choice to the management UI's login page for each OAuth 2 resource server, as in RabbitMQ.
func (s *Settings) completeSignIn() error {
	if !s.signsIn {
		return nil
	}
	tokens := &s.Node.Auth.OAuth2
	var errs []error
	var places []loginOption
	for _, one := range entries(loginServers, s.logins) {
		p := loginOption{SignInConfig: s.login}
		p.Server = one.name
		errs = append(errs, one.apply(append(onlyOfLogin(&p), logIn(&p.SignInConfig)...)))
		places = append(places, p)
	}
	for _, server := range tokens.Servers {
		if !slices.ContainsFunc(places, func(p loginOption) bool { return p.Server == server.ID }) {
			p := loginOption{SignInConfig: s.login}
			p.Server = server.ID
			places = append(places, p)
		}
	}
	for _, p := range places {
		i := slices.IndexFunc(tokens.Servers, func(o oauth2.Server) bool { return o.ID == p.Server })
		if i < 0 {
			s.warn("%s%s has no effect, because auth_oauth2 has no resource server with that ID", loginServers, p.Server)
			continue
		}
		if provider := tokens.Providers[tokens.Servers[i].Provider]; p.Provider == "" {
			p.Provider, p.MetadataURL = provider.Issuer, cmp.Or(p.MetadataURL, provider.Metadata())
		}
		if !p.disabled && p.ClientID != "" && (p.Provider != "" || p.MetadataURL != "") {
			s.Node.Management.SignIn = append(s.Node.Management.SignIn, p.SignInConfig)
		}
	}
	if len(s.Node.Management.SignIn) == 0 {
		s.warn("management.oauth_enabled has no effect without these settings: " +
			"auth_oauth2.resource_server_id, management.oauth_client_id, and either auth_oauth2.issuer or management.oauth_provider_url")
	}
	return errors.Join(errs...)
}
