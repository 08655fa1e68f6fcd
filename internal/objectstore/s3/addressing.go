package s3

import (
	"cmp"
	"errors"
	"net/netip"
	"net/url"
	"strings"

	"github.com/minio/minio-go/v7"
)

// lookups maps the values of addressing_style in an AWS profile.
var lookups = map[string]minio.BucketLookupType{
	"": minio.BucketLookupAuto, "auto": minio.BucketLookupAuto, "path": minio.BucketLookupPath, "virtual": minio.BucketLookupDNS,
}

// CheckAddressing validates a value of Config.Addressing.
func CheckAddressing(style string) error {
	if _, ok := lookups[style]; !ok {
		return errors.New("the addressing style must be auto, path or virtual")
	}
	return nil
}

// lookup decides whether requests have the bucket in the host name or in the path.
func (c Config) lookup(endpoint *url.URL, bucket string) (minio.BucketLookupType, error) {
	_, err := netip.ParseAddr(endpoint.Hostname())
	isIP := err == nil
	if c.Addressing == "virtual" && isIP {
		return 0, errors.New("the addressing style virtual needs an endpoint with a host name, not an IP address")
	}
	if c.Addressing != "" {
		return lookups[c.Addressing], CheckAddressing(c.Addressing)
	}
	profile, err := readProfile()
	if err != nil && len(profile) == 0 { // an unreadable file is reported if it is needed for the endpoint or for credentials
		return minio.BucketLookupAuto, nil
	}
	// Other programs share the profile, so a style that cannot work here is not an error. A wildcard certificate covers no bucket name
	// with dots.
	style := strings.ToLower(cmp.Or(profile["services.s3.addressing_style"], profile["s3.addressing_style"], profile["addressing_style"]))
	if CheckAddressing(style) != nil || (style == "virtual" && (isIP || (endpoint.Scheme == "https" && strings.Contains(bucket, ".")))) {
		if c.Logger != nil {
			c.Logger.Warn("addressing_style of the AWS profile ignored; it is invalid, or does not fit the endpoint and the bucket's name", "profile", profileName())
		}
		return minio.BucketLookupAuto, nil
	}
	return lookups[style], nil
}
