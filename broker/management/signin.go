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
)

// Login is how people log in to the page.
type Login struct {
	// At are the identity providers, in the order that the page offers them; none: with passwords alone.
	At        []*oauth2.SignIn
	Passwords bool // with them, too
	// Page is the page's address, for who comes back from there; "": what a browser says, if it can be (back).
	Page string
	// Certified tells whether this node has a certificate for a host; nil: it has none.
	Certified func(host string) bool
}

// authJSON says how browsers log in, as RabbitMQ's page is told.
type authJSON struct {
	Enabled         bool                          `json:"oauth_enabled"`
	WithoutPassword bool                          `json:"oauth_disable_basic_auth,omitempty"`
	ResourceServers map[string]resourceServerJSON `json:"oauth_resource_servers,omitempty"`
}

type resourceServerJSON struct {
	ID       string `json:"id"`
	Label    string `json:"label,omitempty"`
	Index    int    `json:"index"` // its place on the page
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

// What the page needs before anybody has logged in lies beside its files, not in the API, which wants to know who asks.
const (
	loginMethodsFile = "login.json" // how people log in
	providerRedirect = "login"      // to an identity provider
	// callback is where RabbitMQ's page has identity providers send people back to, who may know no other.
	callback = "js/oidc-oauth/login-callback.html"
)

// withLoginFiles answers with the page, if there is one, and with what it needs before a login.
func (s *loginAPI) withLoginFiles(page http.Handler) http.HandlerFunc {
	if page == nil {
		return func(w http.ResponseWriter, _ *http.Request) { api.WriteError(w, api.ErrMissing) }
	}
	own := map[string]func(http.ResponseWriter, *http.Request) error{
		"/" + loginMethodsFile: s.loginMethods, "/" + providerRedirect: s.signIn, "/" + callback: loginCallback,
	}
	return func(w http.ResponseWriter, r *http.Request) {
		h, ok := own[r.URL.Path]
		if !ok {
			page.ServeHTTP(w, r)
			return
		}
		w.Header().Set("Cache-Control", "no-cache")
		w.Header().Set("X-Content-Type-Options", "nosniff")
		if err := h(w, r); err != nil {
			api.WriteError(w, err)
		}
	}
}

// loginMethodsJSON is all that an unauthenticated client learns: what it needs in order to log in.
type loginMethodsJSON struct {
	Passwords bool                `json:"passwords"`
	Providers []loginProviderJSON `json:"providers"` // in their order on the page
}

type loginProviderJSON struct {
	Resource string `json:"resource"` // as the login there is asked for
	Label    string `json:"label"`
}

func (s *loginAPI) loginMethods(w http.ResponseWriter, _ *http.Request) error {
	ways := loginMethodsJSON{Passwords: s.methods.Passwords || len(s.methods.At) == 0, Providers: []loginProviderJSON{}}
	for _, at := range s.methods.At {
		ways.Providers = append(ways.Providers, loginProviderJSON{at.Server, cmp.Or(at.Label, at.Server)})
	}
	return api.Reply(w, ways)
}

// loginCallback leads who comes from there on to the page, which knows what to do with a code.
func loginCallback(w http.ResponseWriter, r *http.Request) error {
	w.Header().Set("Location", "../../?"+r.URL.RawQuery) // as the browser sees it: there may be a prefix
	w.Header().Set("Referrer-Policy", "no-referrer")
	w.WriteHeader(http.StatusFound)
	return nil
}

var (
	errForeignPage    = errors.New("OAuth 2 login must start from the management UI, opened over HTTPS or on localhost; if you use another address, set management_url to that address")
	errUnverifiedPage = errors.New("cannot verify the address of the management UI; set management_url to its public URL. " +
		"When management.oauth_client_secret is set, the node needs either management_url or a TLS certificate for the host name")
)

// back is where an identity provider sends a browser from a page: to this one, so that nobody else gets a code. Whoever
// asks may have made up both addresses. If the provider wants no secret, that is of no use: it gives codes to the addresses that it
// knows, and a token for one to whoever began the login. If it wants the node's, only what the node knows itself counts.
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
	case u.Scheme != "https" && !(here && u.Scheme == "http"): // others on the way could read the code
		return "", errForeignPage
	case secret && !here && (l.Certified == nil || !l.Certified(u.Hostname())):
		return "", errUnverifiedPage
	}
	return (&url.URL{Scheme: u.Scheme, Host: u.Host, Path: u.Path}).JoinPath(callback).String(), nil
}

// provider is where people log in for a resource server, and the address that they come back to; if neither is, it answers.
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

// signIn sends a browser to the identity provider of the resource server that it names.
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

// exchangeCode exchanges the authorization code in a login form for a token. If that fails, it responds to the
// request.
func (s *loginAPI) exchangeCode(w http.ResponseWriter, r *http.Request) (tokenJSON, error) {
	f := r.PostForm
	at, back, err := s.provider(r, f.Get("resource"), f.Get("page_url"))
	if err != nil {
		return tokenJSON{}, err
	}
	token, lasts, err := at.Token(r.Context(), f.Get("code"), f.Get("code_verifier"), back)
	if err != nil {
		s.gate.RefuseLogin(w, r, err)
		return tokenJSON{}, api.NewError(http.StatusUnauthorized, "not_authorized", "Login failed")
	}
	return tokenJSON{"bearer", token, lasts.Seconds()}, nil
}
