package s3

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net/url"
	"os"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/minio/minio-go/v7/pkg/s3utils"
)

// Config names a store. The region, the credentials and additional certificate authorities come from the usual AWS variables and files.
type Config struct {
	URL      string // s3://bucket/prefix
	Endpoint string // http(s)://host[:port]; default: AWS_ENDPOINT_URL_S3, AWS_ENDPOINT_URL, the profile's endpoint_url, or else Amazon S3
	// Addressing is "virtual" to put the bucket in the host name, "path" to put it in the path, or "auto" to decide by the endpoint.
	// Default: the profile's addressing_style, or else "auto".
	Addressing string
	Encryption Encryption
	// PartBytes, if set, is the size of all parts of an Upload but the last. By default, the parts of a very large upload grow.
	PartBytes int

	// InstanceCredentials permits asking the EC2 instance metadata service, if there are no other credentials.
	InstanceCredentials bool
	// AccessKeyID and SecretAccessKey, if set, replace all other sources of credentials.
	AccessKeyID, SecretAccessKey string

	// StallTimeout is how long a request may make no progress. Default: 30 s.
	StallTimeout time.Duration
	// Logger, if set, gets the reloads of AWS_CA_BUNDLE, and warnings about the AWS profile.
	Logger *slog.Logger
}

// Location is a parsed s3:// URL.
type Location struct {
	Bucket string
	Prefix string // has no slash at either end; may be empty
}

func (l Location) String() string { return strings.TrimSuffix("s3://"+l.Bucket+"/"+l.Prefix, "/") }

var errUserInfo = errors.New("the URL must not contain credentials or an @; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY instead")

// ParseURL parses s3://bucket/prefix. As in the AWS CLI, the prefix is not percent-encoded. Errors never repeat the URL, which could have
// credentials.
func ParseURL(text string) (Location, error) {
	rest, ok := strings.CutPrefix(text, "s3://")
	switch {
	case strings.Contains(text, "@"): // anywhere, because a secret key can contain slashes
		return Location{}, errUserInfo
	case !ok:
		return Location{}, errors.New("the URL must have the form s3://bucket/prefix")
	case strings.ContainsAny(rest, "?#") || strings.ContainsFunc(rest, unicode.IsControl):
		return Location{}, errors.New("the URL must not contain a query, a fragment or control characters; use s3://bucket/prefix")
	}
	bucket, prefix, _ := strings.Cut(strings.TrimSuffix(rest, "/"), "/")
	if strings.Contains(bucket, ":") || s3utils.CheckValidBucketName(bucket) != nil {
		return Location{}, errors.New("the URL has an invalid bucket name; use s3://bucket/prefix, with a name of 3 to 63 letters, digits, dots and hyphens")
	}
	for part := range strings.SplitSeq(prefix, "/") {
		if prefix != "" && (part == "" || part == "." || part == "..") {
			return Location{}, errors.New(`the URL's prefix must not have an empty part, "." or ".."`)
		}
	}
	if s3utils.CheckValidObjectNamePrefix(prefix) != nil {
		return Location{}, errors.New("the URL's prefix is too long, or is not UTF-8")
	}
	return Location{Bucket: bucket, Prefix: prefix}, nil
}

// ParseEndpoint parses http(s)://host[:port]. Errors never repeat the URL, which could have credentials.
func ParseEndpoint(text string) (*url.URL, error) {
	if strings.Contains(text, "@") {
		return nil, errUserInfo
	}
	u, err := url.Parse(text)
	if err != nil || (u.Scheme != "http" && u.Scheme != "https") || u.Hostname() == "" {
		return nil, errors.New("the endpoint must have the form https://host[:port] or http://host[:port]")
	}
	if port, err := strconv.ParseUint(cmp.Or(u.Port(), "443"), 10, 16); err != nil || port == 0 {
		return nil, errors.New("the endpoint's port must be from 1 to 65535")
	}
	if strings.Trim(u.Path, "/") != "" || strings.ContainsAny(text, "?#") {
		return nil, errors.New("the endpoint must not have a path or a query; the bucket belongs in the s3:// URL")
	}
	return &url.URL{Scheme: u.Scheme, Host: u.Host}, nil
}

const amazon = "s3.amazonaws.com"

func (c Config) endpoint() (*url.URL, error) {
	if c.Endpoint != "" {
		return ParseEndpoint(c.Endpoint)
	}
	for _, name := range []string{"AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"} {
		if text := os.Getenv(name); text != "" {
			u, err := ParseEndpoint(text)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", name, err)
			}
			return u, nil
		}
	}
	// A profile's keys belong to the store that it names, so a profile that cannot be understood must not lead to Amazon S3.
	switch profile, err := readProfile(); {
	case err != nil && !errors.Is(err, fs.ErrNotExist): // a credentials file may be written later
		return nil, err
	case profile["services"] != "" && profile[servicesFound] == "":
		return nil, fmt.Errorf("the AWS profile %q names a services section that does not exist; add it, or set AWS_ENDPOINT_URL_S3", profileName())
	case profileEndpoint(profile) != "":
		u, err := ParseEndpoint(profileEndpoint(profile))
		if err != nil {
			return nil, fmt.Errorf("endpoint_url of the AWS profile %q: %w", profileName(), err)
		}
		return u, nil
	}
	return &url.URL{Scheme: "https", Host: amazon}, nil
}

func isAmazon(endpoint *url.URL) bool {
	return strings.HasSuffix(strings.TrimSuffix(endpoint.Hostname(), ".cn"), ".amazonaws.com")
}

// needsEqualParts reports whether a store is known to reject an upload whose parts differ in size.
func needsEqualParts(endpoint *url.URL) bool {
	return strings.HasSuffix(strings.ToLower(endpoint.Hostname()), ".r2.cloudflarestorage.com")
}

// region returns the region for signatures. If it is "", the client asks Amazon S3 for the bucket's region.
func region(endpoint *url.URL) string {
	name := cmp.Or(s3utils.GetRegionFromURL(*endpoint), os.Getenv("AWS_REGION"), os.Getenv("AWS_DEFAULT_REGION"))
	if name == "" {
		// An unreadable file is reported if it is needed for credentials, and a wrong region is reported by the store.
		if profile, err := readProfile(); err == nil {
			name = profile["region"]
		}
	}
	if name == "" && endpoint.Host != amazon {
		return "us-east-1"
	}
	return name
}
