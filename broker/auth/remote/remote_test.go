package remote

import (
	"bytes"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/auth"
)

// service is an in-memory authentication service that records its requests.
type service struct {
	answers map[string]string // by path
	asked   []string
	log     bytes.Buffer
}

func (s *service) RoundTrip(r *http.Request) (*http.Response, error) {
	question := r.URL.RawQuery
	if r.Method == http.MethodPost {
		b, err := io.ReadAll(r.Body)
		if err != nil {
			return nil, err
		}
		question = string(b)
	}
	s.asked = append(s.asked, r.Method+" "+r.URL.Path+" "+question)
	answer, ok := s.answers[r.URL.Path]
	status := http.StatusOK
	switch {
	case !ok:
		status = http.StatusNotFound
	case answer == "silence":
		<-r.Context().Done()
		return nil, r.Context().Err()
	}
	return &http.Response{StatusCode: status, Status: http.StatusText(status), Body: io.NopCloser(strings.NewReader(answer))}, nil
}

func (s *service) backend(t *testing.T, change func(*Config)) *Backend {
	t.Helper()
	cfg := Config{
		User: "http://service/user", VHost: "http://service/vhost", Resource: "http://service/resource", Topic: "http://service/topic",
		Client: &http.Client{Transport: s}, Logger: slog.New(slog.NewTextHandler(&s.log, nil)),
	}
	if change != nil {
		change(&cfg)
	}
	b, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

var anna = auth.Credentials{User: "anna", Password: "geheim&", Peer: &net.TCPAddr{IP: net.IPv4(192, 0, 2, 1), Port: 5}}

func TestB12HTTPRequestParameters(t *testing.T) {
	for _, post := range []bool{false, true} {
		s := &service{answers: map[string]string{"/user": "allow Management monitoring\n", "/vhost": "allow", "/resource": "Allow", "/topic": " allow "}}
		account, err := s.backend(t, func(c *Config) { c.Post = post }).Authenticate(t.Context(), anna)
		if err != nil || account.User != "anna" || strings.Join(account.Rights.Tags(), " ") != "management monitoring" {
			t.Fatalf("%+v, %v", account, err)
		}
		for what, ask := range map[string]func() (bool, error){
			"vhost": func() (bool, error) { return account.Rights.MayEnter("/") },
			"queue": func() (bool, error) { return account.Rights.May(auth.Read, auth.Resource{VHost: "/", Name: "q"}) },
			"exchange": func() (bool, error) {
				return account.Rights.May(auth.Write, auth.Resource{VHost: "/", Exchange: true})
			},
			"topic": func() (bool, error) {
				return account.Rights.MayRoute(auth.Write, auth.Resource{VHost: "/", Name: "x", Exchange: true}, "a.b")
			},
		} {
			if ok, err := ask(); !ok || err != nil {
				t.Errorf("%s: %v, %v", what, ok, err)
			}
		}
		method := map[bool]string{false: "GET", true: "POST"}[post]
		for _, want := range []string{
			"/user password=geheim%26&username=anna",
			"/vhost ip=192.0.2.1&tags=management+monitoring&username=anna&vhost=%2F",
			"/resource name=q&permission=read&resource=queue&tags=management+monitoring&username=anna&vhost=%2F",
			"/resource name=amq.default&permission=write&resource=exchange&tags=management+monitoring&username=anna&vhost=%2F",
			"/topic name=x&permission=write&resource=topic&routing_key=a.b&tags=management+monitoring&username=anna&variable_map.username=anna&variable_map.vhost=%2F&vhost=%2F",
		} {
			if !strings.Contains(strings.Join(s.asked, "\n")+"\n", method+" "+want+"\n") {
				t.Errorf("missing request %s %s; got:\n%s", method, want, strings.Join(s.asked, "\n"))
			}
		}
	}
}

func TestB12HTTPLoginDenials(t *testing.T) {
	for _, tt := range []struct {
		name, answer string // "-" means 404
		unavailable  bool
	}{
		{"a refusal", "deny", false},
		{"a denial in different letter case", "DENY", false},
		{"a refusal with its reason", "deny too late", false},
		{"another word", "allowed", true},
		{"nothing", "", true},
		{"no page", "-", true},
		{"too much", "allow " + strings.Repeat("a ", maxResponseBytes), true},
		{"silence", "silence", true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := &service{answers: map[string]string{"/user": tt.answer}}
				if tt.answer == "-" {
					clear(s.answers)
				}
				start := time.Now()
				account, err := s.backend(t, nil).Authenticate(t.Context(), anna)
				if err == nil || errors.Is(err, auth.ErrUnavailable) != tt.unavailable {
					t.Errorf("%+v, %v", account, err)
				}
				if took := time.Since(start); took > defaultTimeout {
					t.Errorf("it took %v", took)
				}
				urlErr := s.log.String()
				if strings.Contains(urlErr, "request failed") != tt.unavailable {
					t.Errorf("the log says %q", urlErr)
				}
				if secret := url.QueryEscape(anna.Password); strings.Contains(urlErr+err.Error(), secret) || strings.Contains(urlErr, anna.Password) {
					t.Errorf("the password is in %q or %v", urlErr, err)
				}
			})
		})
	}
}

func TestB12HTTPPermissionDenials(t *testing.T) {
	s := &service{answers: map[string]string{"/user": "allow", "/vhost": "deny it is full", "/resource": "perhaps"}}
	for _, disclose := range []bool{false, true} {
		account, err := s.backend(t, func(c *Config) { c.Disclose = disclose }).Authenticate(t.Context(), anna)
		if err != nil {
			t.Fatal(err)
		}
		ok, err := account.Rights.MayEnter("/")
		if urlErr, is := errors.AsType[*auth.Refusal](err); ok || is != disclose || (is && urlErr.Text != "it is full") {
			t.Errorf("disclosed: %t: %v, %v", disclose, ok, err)
		}
		for range 2 { // failures are not cached
			asked := len(s.asked)
			if ok, err := account.Rights.May(auth.Read, auth.Resource{VHost: "/", Name: "q"}); ok || !errors.Is(err, auth.ErrUnavailable) || len(s.asked) != asked+1 {
				t.Errorf("%v, %v, asked %d times", ok, err, len(s.asked)-asked)
			}
		}
	}
}

func TestInvalidServiceURLsAreRejected(t *testing.T) {
	good := Config{User: "http://a/u", VHost: "https://a/v", Resource: "http://a/r", Topic: "http://a/t"}
	if err := good.Validate(); err != nil {
		t.Error(err)
	}
	for _, address := range []string{"", "service/user", "ftp://service/user", "http:///user", "http://a b/"} {
		bad := good
		bad.Topic = address
		if _, err := New(bad); err == nil {
			t.Errorf("%q is taken", address)
		}
	}
}

func TestHTTPAuthRequestsIncludeTheMQTTClientID(t *testing.T) {
	s := &service{answers: map[string]string{"/user": "allow", "/vhost": "allow", "/resource": "allow", "/topic": "allow"}}
	device := anna
	device.ClientID, device.VHost = "d&1", "v"
	account, err := s.backend(t, nil).Authenticate(t.Context(), device)
	if err != nil {
		t.Fatal(err)
	}
	exchange := auth.Resource{VHost: "v", Name: "x", Exchange: true}
	_, vhostErr := account.Rights.MayEnter("v")
	_, resourceErr := account.Rights.May(auth.Write, exchange)
	_, topicErr := account.Rights.MayRoute(auth.Write, exchange, "a")
	if err := errors.Join(vhostErr, resourceErr, topicErr); err != nil {
		t.Fatal(err)
	}
	want := `GET /user client_id=d%261&password=geheim%26&username=anna&vhost=v
GET /vhost client_id=d%261&ip=192.0.2.1&tags=&username=anna&vhost=v
GET /resource client_id=d%261&name=x&permission=write&resource=exchange&tags=&username=anna&vhost=v
GET /topic client_id=d%261&name=x&permission=write&resource=topic&routing_key=a&tags=&username=anna&variable_map.client_id=d%261&variable_map.username=anna&variable_map.vhost=v&vhost=v`
	if got := strings.Join(s.asked, "\n"); got != want {
		t.Errorf("the requests are\n%s\nwant\n%s", got, want)
	}
}
