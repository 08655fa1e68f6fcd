package management

import (
	"cmp"
	"errors"
	"net"
	"net/http"
	"net/url"
	"slices"

	"github.com/warrenmq/warren/broker/auth/oauth2"
	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/internal/errcode/httpcode"
)

// Login configures how users log in to the management UI.
type Login struct {
	// At lists the identity providers in display order. If it is empty, users log in with passwords.
	At        []*oauth2.SignIn
	Passwords bool // also offer password login
	// Page is the public URL of the UI, for OAuth 2 redirects. If it is empty, the URL reported by the browser is validated and used.
	Page string
	// Certified reports whether this node has a certificate for a host. It may be nil.
	Certified func(host string) bool
}

// authJSON holds the login settings in the form that RabbitMQ's UI reads.
type authJSON struct {
	Enabled         bool                          `json:"oauth_enabled"`
	WithoutPassword bool                          `json:"oauth_disable_basic_auth,omitempty"`
	ResourceServers map[string]resourceServerJSON `json:"oauth_resource_servers,omitempty"`
}

type resourceServerJSON struct {
	ID       string `json:"id"`
	Label    string `json:"label,omitempty"`
	Index    int    `json:"index"` // position on the login page
	Provider string `json:"oauth_provider_url"`
	Metadata string `json:"oauth_metadata_url"`
	ClientID string `json:"oauth_client_id"`
	Scopes   string `json:"oauth_scopes"`
}

func (s *loginAPI) authSettings(w http.ResponseWriter, _ *http.Request, _ api.Params) error {
	how := authJSON{Enabled: len(s.methods.At) > 0}
	if how.Enabled {
		how.WithoutPassword = !s.methods.Passwords
		how.ResourceServers = make(map[string]resourceServerJSON)
	}
	for i, at := range s.methods.At {
		how.ResourceServers[at.Server] = resourceServerJSON{at.Server, at.Label, i + 1, at.Provider, at.MetadataURL, at.ClientID, at.Scopes}
	}
	return api.Reply(w, how)
}

// The UI needs these paths before login. They are outside /api because /api requires credentials.
const (
	loginMethodsFile = "login.json" // lists the login methods
	providerRedirect = "login"      // redirects to an identity provider
	// callback is the OAuth 2 redirect path. It matches RabbitMQ's, because a provider set up for RabbitMQ may allow only that path.
	callback = "js/oidc-oauth/login-callback.html"
)

// withLoginFiles serves the paths needed before login. It also serves the management UI unless page is nil.
func (s *loginAPI) withLoginFiles(page http.Handler) http.HandlerFunc {
	if page == nil {
		return func(w http.ResponseWriter, _ *http.Request) { api.WriteError(w, api.ErrNoRoute) }
	}
	own := map[string]func(http.ResponseWriter, *http.Request) error{
		"/" + loginMethodsFile: s.loginMethods, "/" + providerRedirect: s.signIn, "/" + callback: loginCallback,
	}
	return func(w http.ResponseWriter, r *http.Request) {
		h, ok := own[r.URL.Path]
		if !ok {
			page.ServeHTTP(httpcode.Writer(w), r)
			return
		}
		w.Header().Set("Cache-Control", "no-cache")
		w.Header().Set("X-Content-Type-Options", "nosniff")
		if err := h(w, r); err != nil {
			api.WriteError(w, err)
		}
	}
}

// loginMethodsJSON holds the information needed to log in. Nothing else is shown to unauthenticated clients.
type loginMethodsJSON struct {
	Passwords bool                `json:"passwords"`
	Providers []loginProviderJSON `json:"providers"` // in display order
}

type loginProviderJSON struct {
	Resource string `json:"resource"` // the value of the resource parameter for this provider
	Label    string `json:"label"`
}

func (s *loginAPI) loginMethods(w http.ResponseWriter, _ *http.Request) error {
	methods := loginMethodsJSON{Passwords: s.methods.Passwords || len(s.methods.At) == 0, Providers: []loginProviderJSON{}}
	for _, at := range s.methods.At {
		methods.Providers = append(methods.Providers, loginProviderJSON{at.Server, cmp.Or(at.Label, at.Server)})
	}
	return api.Reply(w, methods)
}

// loginCallback redirects a browser from the identity provider to the UI, which handles the authorization code.
func loginCallback(w http.ResponseWriter, r *http.Request) error {
	w.Header().Set("Location", "../../?"+r.URL.RawQuery) // relative, because there may be a path prefix
	w.Header().Set("Referrer-Policy", "no-referrer")
	w.WriteHeader(http.StatusFound)
	return nil
}

var (
	errForeignPage = errors.New("OAuth 2 login must start from the management UI, opened over HTTPS or on localhost; " +
		"if you use another address, set management_url to that address")
	errUnverifiedPage = errors.New("cannot verify the address of the management UI; set management_url to its public URL. " +
		"When management.oauth_client_secret is set, the node needs either management_url or a TLS certificate for the host name")
)

// back returns the OAuth 2 redirect URI. The URI must point to this UI, so that no other site receives the authorization code.
//
// A requester can forge both the page argument and the Host header. If this node has an OAuth 2 client secret, a forged URI would make it
// use the secret on another site's behalf, so the host must be loopback or match this node's certificate. Without a secret, forging is
// harmless: the provider redirects only to registered URIs, and issues a token only to the requester that started the login.
func (l *Login) back(r *http.Request, page string, secret bool) (string, error) {
	if l.Page != "" {
		return url.JoinPath(l.Page, callback)
	}
	u, err := url.Parse(page)
	if err != nil || u.Host != r.Host {
		return "", errForeignPage
	}
	ip := net.ParseIP(u.Hostname())
	switch here := u.Hostname() == "localhost" || (ip != nil && ip.IsLoopback()); { // the browser's own machine
	case u.Scheme != "https" && !(here && u.Scheme == "http"): // without TLS, an eavesdropper could read the authorization code
		return "", errForeignPage
	case secret && !here && (l.Certified == nil || !l.Certified(u.Hostname())):
		return "", errUnverifiedPage
	}
	return (&url.URL{Scheme: u.Scheme, Host: u.Host, Path: u.Path}).JoinPath(callback).String(), nil
}

// provider returns a resource server's identity provider, together with the OAuth 2 redirect URI.
func (s *loginAPI) provider(r *http.Request, server, page string) (at *oauth2.SignIn, back string, err error) {
	i := slices.IndexFunc(s.methods.At, func(at *oauth2.SignIn) bool { return at.Server == server })
	if i < 0 {
		return nil, "", api.ErrMissing
	}
	at = s.methods.At[i]
	back, err = s.methods.back(r, page, at.ClientSecret != "")
	if err != nil {
		return nil, "", api.BadRequest(err.Error())
	}
	return at, back, nil
}

// signIn redirects a browser to the identity provider of the requested resource server.
func (s *loginAPI) signIn(w http.ResponseWriter, r *http.Request) error {
	q := r.URL.Query()
	at, back, err := s.provider(r, q.Get("resource"), q.Get("page_url"))
	if err != nil {
		return err
	}
	to, err := at.Address(r.Context(), back, q.Get("state"), q.Get("code_challenge"))
	if err != nil {
		return api.Unavailable(err)
	}
	http.Redirect(w, r, to, http.StatusFound)
	return nil
}

// exchangeCode exchanges the authorization code in a login form for a token.
func (s *loginAPI) exchangeCode(w http.ResponseWriter, r *http.Request) (tokenJSON, error) {
	f := r.PostForm
	at, back, err := s.provider(r, f.Get("resource"), f.Get("page_url"))
	if err != nil {
		return tokenJSON{}, err
	}
	token, lasts, err := at.Token(r.Context(), f.Get("code"), f.Get("code_verifier"), back)
	if err != nil {
		s.gate.RefuseLogin(w, r, err)
		return tokenJSON{}, api.ErrLoginFailed
	}
	return tokenJSON{"bearer", token, lasts.Seconds()}, nil
}
