package s3

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/warrenmq/warren/internal/wait"
)

const (
	// rereadInterval is how soon a replaced credentials file takes effect.
	rereadInterval = 10 * time.Second
	// failedFetchInterval spaces out the requests to a failing credentials service.
	failedFetchInterval = time.Second
)

// credentialCache fetches and renews credentials. The client's own cache would hold a lock during a fetch, so callers could not give up.
type credentialCache struct {
	cfg    Config
	client *http.Client
	amazon bool // whether the store is Amazon S3

	mu       sync.Mutex
	current  credentials.Value
	err      error         // why there are no valid credentials
	renewAt  time.Time     // when to fetch again
	fetched  time.Time     // when the last fetch ended
	fetching chan struct{} // closed when the running fetch ends; nil if there is none
}

// get returns valid credentials. It waits for a fetch only if it has none.
func (c *credentialCache) get(ctx context.Context) (credentials.Value, error) {
	c.mu.Lock()
	expiredEarly := c.err == nil && !isValid(c.current) // after a jump of the wall clock
	if c.fetching == nil && (expiredEarly || !time.Now().Before(c.renewAt)) {
		c.fetching = make(chan struct{})
		go c.renew()
	}
	value, fetching := c.current, c.fetching
	c.mu.Unlock()
	if isValid(value) {
		return value, nil
	}
	if fetching != nil && !wait.On(ctx, fetching) {
		return credentials.Value{}, context.Cause(ctx)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.current, c.err
}

// renewEarly makes the credentials due for renewal, because the store considers them expired.
func (c *credentialCache) renewEarly() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.renewAt = c.fetched.Add(failedFetchInterval)
}

func isValid(v credentials.Value) bool {
	return v.AccessKeyID != "" && v.SecretAccessKey != "" && (v.Expiration.IsZero() || time.Now().Before(v.Expiration))
}

func (c *credentialCache) renew() {
	ctx, cancel := context.WithTimeout(context.Background(), c.cfg.StallTimeout)
	defer cancel()
	value, err := c.fetch(ctx)
	if err == nil && !isValid(value) {
		err = errors.New("the credentials service returned empty or expired credentials; check this machine's clock")
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	next := failedFetchInterval // the previous credentials stay in use while they are valid
	if c.err = err; err == nil {
		value.SignerType = credentials.SignatureV4
		c.current, next = value, rereadInterval
		if !value.Expiration.IsZero() {
			next = time.Until(value.Expiration) / 2
		}
	}
	c.fetched = time.Now()
	c.renewAt = c.fetched.Add(next)
	close(c.fetching)
	c.fetching = nil
}

// fetch uses the first source that is configured, in the order of the AWS SDKs. A failing source is an error, because the next one could
// be another identity.
func (c *credentialCache) fetch(ctx context.Context) (credentials.Value, error) {
	if c.cfg.AccessKeyID != "" {
		return staticKeys("the configuration", c.cfg.AccessKeyID, c.cfg.SecretAccessKey, "")
	}
	if id, secret := os.Getenv("AWS_ACCESS_KEY_ID"), os.Getenv("AWS_SECRET_ACCESS_KEY"); id != "" || secret != "" {
		return staticKeys("the environment", id, secret, os.Getenv("AWS_SESSION_TOKEN"))
	}
	if os.Getenv("AWS_WEB_IDENTITY_TOKEN_FILE") != "" {
		sts := cmp.Or(os.Getenv("AWS_ENDPOINT_URL_STS"), os.Getenv("AWS_ENDPOINT_URL"))
		if sts == "" && !c.amazon { // the provider would send the token to Amazon
			return credentials.Value{}, errors.New("a web identity for a store other than Amazon S3 needs a token service; set AWS_ENDPOINT_URL_STS")
		}
		return c.request(ctx, "web identity", sts)
	}
	profile, err := readProfile()
	switch id, secret := profile["aws_access_key_id"], profile["aws_secret_access_key"]; {
	case err != nil:
		return credentials.Value{}, err
	case cmp.Or(profile["role_arn"], profile["sso_role_name"], profile["credential_process"]) != "":
		return credentials.Value{}, fmt.Errorf("the AWS profile %q uses a role, single sign-on or credential_process, which are not supported; use access keys", profileName())
	case id != "" || secret != "":
		return staticKeys(fmt.Sprintf("the AWS profile %q", profileName()), id, secret, cmp.Or(profile["aws_session_token"], profile["aws_security_token"]))
	case len(profile) == 0 && os.Getenv("AWS_PROFILE") != "":
		return credentials.Value{}, fmt.Errorf("the AWS profile %q does not exist; check AWS_PROFILE and AWS_SHARED_CREDENTIALS_FILE", profileName())
	case os.Getenv("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI") != "" || os.Getenv("AWS_CONTAINER_CREDENTIALS_FULL_URI") != "":
		return c.request(ctx, "container", "")
	case c.cfg.InstanceCredentials:
		return c.request(ctx, "instance", os.Getenv("AWS_EC2_METADATA_SERVICE_ENDPOINT"))
	}
	return credentials.Value{}, errors.New("no credentials found; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_SHARED_CREDENTIALS_FILE")
}

func staticKeys(source, id, secret, token string) (credentials.Value, error) {
	if id == "" || secret == "" {
		return credentials.Value{}, fmt.Errorf("%s has only one of the access key ID and the secret access key; set both", source)
	}
	if strings.ContainsAny(id+secret+token, "\r\n") { // common in Kubernetes Secrets that were made with echo
		return credentials.Value{}, fmt.Errorf("%s has a line break in a key or in the session token; remove it", source)
	}
	return credentials.Value{AccessKeyID: id, SecretAccessKey: secret, SessionToken: token}, nil
}

// request gets temporary credentials from a service. The provider selects the service by the same variables as fetch. It falls back to
// the instance metadata service if none of them is set.
func (c *credentialCache) request(ctx context.Context, kind, endpoint string) (credentials.Value, error) {
	provider := credentials.IAM{Endpoint: endpoint}
	value, err := provider.RetrieveWithCredContext(&credentials.CredContext{Client: c.client, Context: ctx})
	if err == nil {
		return value, nil
	}
	// A response or a URL could repeat a token, so only known parts of an error are passed on.
	reason := "the service's response or address is invalid"
	if e, ok := errors.AsType[*url.Error](err); ok && e.Op != "parse" {
		reason = networkDetail(e)
	} else if e, ok := errors.AsType[credentials.ErrorResponse](err); ok && isErrorCode(e.STSError.Code) {
		reason = e.STSError.Code
	} else if e, ok := errors.AsType[*fs.PathError](err); ok {
		reason = e.Error()
	} else if status := httpStatuses.FindString(err.Error()); status != "" {
		reason = "HTTP " + status
	}
	return credentials.Value{}, fmt.Errorf("cannot get %s credentials: %s", kind, reason)
}

// RetrieveWithCredContext implements credentials.Provider. Every request calls get first.
func (c *credentialCache) RetrieveWithCredContext(*credentials.CredContext) (credentials.Value, error) {
	return c.latest(), nil
}

// Retrieve implements credentials.Provider.
func (c *credentialCache) Retrieve() (credentials.Value, error) { return c.latest(), nil }

// IsExpired implements credentials.Provider. It keeps the client from caching.
func (c *credentialCache) IsExpired() bool { return true }

func (c *credentialCache) latest() credentials.Value {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.current
}
