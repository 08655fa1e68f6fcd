package s3

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/warrenmq/warren/internal/objectstore"
)

var scope = regexp.MustCompile(`Credential=(\w+)/\d+/([\w-]+)/`)

// signer opens a store. The function makes a request, and returns its access key ID, region and session token.
func signer(t *testing.T, cfg Config) (*Store, func() string) {
	seen := make(chan string, attempts)
	cfg.Endpoint = serve(t, func(w http.ResponseWriter, r *http.Request) {
		seen <- strings.TrimSpace(strings.Join(append(scope.FindStringSubmatch(r.Header.Get("Authorization"))[1:], r.Header.Get("X-Amz-Security-Token")), " "))
		object(200, "")(w, r)
	})
	s := open(t, cfg)
	return s, func() string {
		if err := put(t.Context(), s); err != nil {
			return err.Error()
		}
		return <-seen
	}
}

func setenv(t *testing.T, variables map[string]string) {
	isolate(t)
	for name, value := range variables {
		t.Setenv(name, value)
	}
}

func temporaryKeys(id string) string {
	return fmt.Sprintf(`{"Code": "Success", "AccessKeyId": %q, "SecretAccessKey": "secret", "Token": "token", "Expiration": "2999-01-01T00:00:00Z"}`, id)
}

func TestSourcesOfCredentials(t *testing.T) {
	keys := writeFile(t, "[default]\naws_access_key_id = DEFAULT\naws_secret_access_key = s\n[ops]\naws_access_key_id=OPS\naws_secret_access_key=s\naws_session_token=a#b\n")
	config := writeFile(t, "[profile ops]\nregion = eu-west-1\ns3 =\n  max_queue_size = 9\n")
	container := serve(t, respond(200, temporaryKeys("CONTAINER")))
	sts := serve(t, respond(200, `<AssumeRoleWithWebIdentityResponse xmlns="https://sts.amazonaws.com/doc/2011-06-15/"><AssumeRoleWithWebIdentityResult><Credentials>
		<AccessKeyId>WEB</AccessKeyId><SecretAccessKey>s</SecretAccessKey><SessionToken>token</SessionToken><Expiration>2999-01-01T00:00:00Z</Expiration>
		</Credentials></AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>`))
	for want, variables := range map[string]map[string]string{
		"ENV us-west-2 token":       {"AWS_ACCESS_KEY_ID": "ENV", "AWS_SECRET_ACCESS_KEY": "s", "AWS_SESSION_TOKEN": "token", "AWS_REGION": "us-west-2", "AWS_SHARED_CREDENTIALS_FILE": keys},
		"DEFAULT us-east-1":         {"AWS_SHARED_CREDENTIALS_FILE": keys, "AWS_CONTAINER_CREDENTIALS_FULL_URI": container},
		"OPS eu-west-1 a#b":         {"AWS_SHARED_CREDENTIALS_FILE": keys, "AWS_CONFIG_FILE": config, "AWS_PROFILE": "ops"},
		"UPPER eu-west-2 token":     {"AWS_SHARED_CREDENTIALS_FILE": writeFile(t, "[default]\nAWS_ACCESS_KEY_ID=UPPER\nAWS_Secret_Access_Key=s\nAWS_SECURITY_TOKEN=token\nREGION=eu-west-2\n")},
		"CONTAINER us-east-1 token": {"AWS_CONTAINER_CREDENTIALS_FULL_URI": container},
		"WEB us-east-1 token":       {"AWS_WEB_IDENTITY_TOKEN_FILE": writeFile(t, "jwt"), "AWS_ROLE_ARN": "arn", "AWS_ENDPOINT_URL_STS": sts},
	} {
		setenv(t, variables)
		if _, sign := signer(t, Config{}); sign() != want {
			t.Errorf("got %s, want %s", sign(), want)
		}
	}
}

func TestUnusableCredentialsAreDeniedWithoutARequest(t *testing.T) {
	sts := serve(t, respond(400, `<ErrorResponse xmlns="https://sts.amazonaws.com/doc/2011-06-15/"><Error><Code>InvalidIdentityToken</Code><Message>`+testToken+`</Message></Error></ErrorResponse>`))
	for want, variables := range map[string]map[string]string{
		"no credentials found": {},
		"set both":             {"AWS_ACCESS_KEY_ID": testKeyID},
		"line break":           {"AWS_ACCESS_KEY_ID": testKeyID + "\n", "AWS_SECRET_ACCESS_KEY": testSecret},
		"does not exist":       {"AWS_PROFILE": "ops"},
		"cannot read":          {"AWS_SHARED_CREDENTIALS_FILE": t.TempDir()},
		"syntax error":         {"AWS_SHARED_CREDENTIALS_FILE": writeFile(t, "[default]\n"+testSecret+"\n")},
		"not supported":        {"AWS_CONFIG_FILE": writeFile(t, "[default]\nrole_arn = arn\n")},
		"HTTP 401":             {"AWS_CONTAINER_CREDENTIALS_FULL_URI": serve(t, respond(401, testToken)) + "/" + testToken},
		"empty or expired":     {"AWS_CONTAINER_CREDENTIALS_FULL_URI": serve(t, respond(200, "{}"))},
		"InvalidIdentityToken": {"AWS_WEB_IDENTITY_TOKEN_FILE": writeFile(t, testToken), "AWS_ENDPOINT_URL_STS": sts},
	} {
		setenv(t, variables)
		unasked := func(_ http.ResponseWriter, r *http.Request) { t.Errorf("%s: request for %s", want, r.URL) }
		t.Setenv("AWS_EC2_METADATA_SERVICE_ENDPOINT", serve(t, unasked))
		everyCallFails(t, mock(t, unasked), objectstore.Denied, want)
	}
}

func TestInstanceCredentialsIfConfigured(t *testing.T) {
	setenv(t, map[string]string{"AWS_EC2_METADATA_SERVICE_ENDPOINT": serve(t, func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/role") {
			fmt.Fprint(w, temporaryKeys("INSTANCE"))
		} else {
			fmt.Fprint(w, "role")
		}
	})})
	if _, sign := signer(t, Config{InstanceCredentials: true}); sign() != "INSTANCE us-east-1 token" {
		t.Error(sign())
	}
}

// renewNow makes the credentials due for renewal, and waits for it.
func renewNow(t *testing.T, s *Store) {
	c := s.credentials
	awaitFetch(c) // an earlier one may have read outdated credentials
	c.mu.Lock()
	c.renewAt = time.Time{}
	c.mu.Unlock()
	if _, err := c.get(t.Context()); err != nil {
		t.Fatal(err)
	}
	awaitFetch(c)
}

func awaitFetch(c *credentialCache) {
	c.mu.Lock()
	fetching := c.fetching
	c.mu.Unlock()
	if fetching != nil {
		<-fetching
	}
}

func TestCredentialsAreRenewedAndSurviveAFailedRenewal(t *testing.T) {
	path := writeFile(t, "[default]\naws_access_key_id=OLD\naws_secret_access_key=s")
	setenv(t, map[string]string{"AWS_SHARED_CREDENTIALS_FILE": path})
	s, sign := signer(t, Config{})
	renewNow(t, s)
	for _, step := range [][2]string{{"[defau", "OLD"}, {"[default]\naws_access_key_id=NEW\naws_secret_access_key=s", "NEW"}} {
		if err := os.WriteFile(path, []byte(step[0]), 0o600); err != nil {
			t.Fatal(err)
		}
		if renewNow(t, s); sign() != step[1]+" us-east-1" {
			t.Errorf("got %s, want %s", sign(), step[1])
		}
	}
}

func TestCallerNeedNotWaitForTheCredentialsService(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var fetches atomic.Int32
	setenv(t, map[string]string{"AWS_CONTAINER_CREDENTIALS_FULL_URI": serve(t, func(http.ResponseWriter, *http.Request) {
		fetches.Add(1)
		cancel()
		<-t.Context().Done()
	})})
	s, _ := signer(t, Config{})
	for range 2 {
		if err := put(ctx, s); err != context.Canceled || fetches.Load() != 1 {
			t.Errorf("%d fetches: %v", fetches.Load(), err)
		}
	}
}

// hostRecorder is a transport that connects to nothing.
type hostRecorder struct{ host string }

func (h *hostRecorder) RoundTrip(req *http.Request) (*http.Response, error) {
	h.host = req.URL.Host
	return nil, http.ErrNotSupported
}

func TestWebIdentityTokenGoesToAmazonOnlyForAnAmazonStore(t *testing.T) {
	for _, c := range []struct{ endpoint, variable, host, text string }{
		{"", "", "sts.amazonaws.com", "cannot get"},
		{"https://s3.eu-west-1.amazonaws.com", "", "sts.amazonaws.com", "cannot get"},
		{"", "http://127.0.0.1:1", "127.0.0.1:1", "cannot get"},
		{"http://127.0.0.1:1", "", "", "set AWS_ENDPOINT_URL_STS"},
	} {
		setenv(t, map[string]string{"AWS_WEB_IDENTITY_TOKEN_FILE": writeFile(t, testToken), "AWS_ENDPOINT_URL": c.variable})
		cache, asked := open(t, Config{Endpoint: c.endpoint}).credentials, new(hostRecorder)
		cache.client.Transport = asked
		if _, err := cache.fetch(t.Context()); asked.host != c.host || !strings.Contains(fmt.Sprint(err), c.text) {
			t.Errorf("%+v: asked %q: %v", c, asked.host, err)
		}
	}
}

func TestShortKeysDoNotHideErrorCodes(t *testing.T) {
	setenv(t, map[string]string{"AWS_ACCESS_KEY_ID": "minio", "AWS_SECRET_ACCESS_KEY": "key"})
	_, err := mock(t, when("list-type", page(""), s3Error(404, "NoSuchKey", ""))).Stat(t.Context(), "key")
	wantFailure(t, err, objectstore.NotFound, "")
	everyCallFails(t, mock(t, s3Error(400, "XMinioAdminBucketQuotaExceeded", "")), objectstore.Full, "")
}
