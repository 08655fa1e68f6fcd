package management

import (
	"cmp"
	"errors"
	"net"
	"net/http"
	"net/url"
	"slices"

	"github.com/warrenmq/warren/broker/auth/oauth2"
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

func (s *Server) authSettings(w http.ResponseWriter, _ *http.Request, _ params) {
	how := authJSON{Enabled: len(s.cfg.Login.At) > 0}
	if how.Enabled {
		how.WithoutPassword = !s.cfg.Login.Passwords
		how.ResourceServers = make(map[string]resourceServerJSON)
	}
	for i, at := range s.cfg.Login.At {
		how.ResourceServers[at.Server] = resourceServerJSON{at.Server, at.Label, i + 1, at.Provider, at.MetadataURL, at.ClientID, at.Scopes}
	}
	reply(w, http.StatusOK, how)
}

// What the page needs before anybody has logged in lies beside its files, not in the API, which wants to know who asks.
const (
	loginMethodsFile = "login.json" // how people log in
	providerRedirect = "login"      // to an identity provider
	// callback is where RabbitMQ's page has identity providers send people back to, who may know no other.
	callback = "js/oidc-oauth/login-callback.html"
)

// beside answers with the page, if there is one, and with what it needs before a login.
func (s *Server) beside(page http.Handler) http.HandlerFunc {
	if page == nil {
		return func(w http.ResponseWriter, _ *http.Request) { missing(w) }
	}
	own := map[string]http.HandlerFunc{"/" + loginMethodsFile: s.loginMethods, "/" + providerRedirect: s.signIn, "/" + callback: comeBack}
	return func(w http.ResponseWriter, r *http.Request) {
		h, ok := own[r.URL.Path]
		if !ok {
			page.ServeHTTP(w, r)
			return
		}
		w.Header().Set("Cache-Control", "no-cache")
		w.Header().Set("X-Content-Type-Options", "nosniff")
		h(w, r)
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

func (s *Server) loginMethods(w http.ResponseWriter, _ *http.Request) {
	ways := loginMethodsJSON{Passwords: s.cfg.Login.Passwords || len(s.cfg.Login.At) == 0, Providers: []loginProviderJSON{}}
	for _, at := range s.cfg.Login.At {
		ways.Providers = append(ways.Providers, loginProviderJSON{at.Server, cmp.Or(at.Label, at.Server)})
	}
	reply(w, http.StatusOK, ways)
}

// comeBack leads who comes from there on to the page, which knows what to do with a code.
func comeBack(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Location", "../../?"+r.URL.RawQuery) // as the browser sees it: there may be a prefix
	w.Header().Set("Referrer-Policy", "no-referrer")
	w.WriteHeader(http.StatusFound)
}

var (
	errElsewhere = errors.New("OAuth 2 login must start from the management UI, opened over HTTPS or on localhost; if you use another address, set management_url to that address")
	errUnproven  = errors.New("cannot verify the address of the management UI; set management_url to its public URL. " +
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
		return "", errElsewhere
	}
	ip := net.ParseIP(u.Hostname())
	switch here := u.Hostname() == "localhost" || (ip != nil && ip.IsLoopback()); { // the browser's own machine
	case u.Scheme != "https" && !(here && u.Scheme == "http"): // others on the way could read the code
		return "", errElsewhere
	case secret && !here && (l.Certified == nil || !l.Certified(u.Hostname())):
		return "", errUnproven
	}
	return (&url.URL{Scheme: u.Scheme, Host: u.Host, Path: u.Path}).JoinPath(callback).String(), nil
}

// at is where people log in for a resource server, and the address that they come back to; if neither is, it answers.
func (s *Server) at(w http.ResponseWriter, r *http.Request, server, page string) (at *oauth2.SignIn, back string) {
	i := slices.IndexFunc(s.cfg.Login.At, func(at *oauth2.SignIn) bool { return at.Server == server })
	if i < 0 {
		missing(w)
		return nil, ""
	}
	at = s.cfg.Login.At[i]
	back, err := s.cfg.Login.back(r, page, at.ClientSecret != "")
	if err != nil {
		badRequest(w, err.Error())
		return nil, ""
	}
	return at, back
}

// signIn sends a browser to the identity provider of the resource server that it names.
func (s *Server) signIn(w http.ResponseWriter, r *http.Request) {
	q := r.URL.Query()
	at, back := s.at(w, r, q.Get("resource"), q.Get("page_url"))
	if at == nil {
		return
	}
	to, err := at.Address(r.Context(), back, q.Get("state"), q.Get("code_challenge"))
	if err != nil {
		unavailable(w, err)
		return
	}
	http.Redirect(w, r, to, http.StatusFound)
}

// exchangeCode exchanges the authorization code in a login form for a token. If that fails, it responds to the
// request.
func (s *Server) exchangeCode(w http.ResponseWriter, r *http.Request) (tokenJSON, bool) {
	f := r.PostForm
	at, back := s.at(w, r, f.Get("resource"), f.Get("page_url"))
	if at == nil {
		return tokenJSON{}, false
	}
	token, lasts, err := at.Token(r.Context(), f.Get("code"), f.Get("code_verifier"), back)
	if err != nil {
		s.refuseLogin(w, r, err)
		reply(w, http.StatusUnauthorized, problem{"not_authorized", "Login failed"})
		return tokenJSON{}, false
	}
	return tokenJSON{"bearer", token, lasts.Seconds()}, true
}
