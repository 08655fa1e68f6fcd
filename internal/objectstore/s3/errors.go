package s3

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"unicode"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/warrenmq/warren/internal/objectstore"
)

var (
	errorCodes   = regexp.MustCompile(`^[A-Z][a-z][A-Za-z0-9.]{0,62}$|^XMinio[A-Za-z]{1,58}$`)
	httpStatuses = regexp.MustCompile(`^[1-5][0-9][0-9]\b`)
	regionNames  = regexp.MustCompile(`^[a-z0-9-]{1,32}$`)
)

// protocolError is a response that breaks the rules of the S3 API.
type protocolError string

func (e protocolError) Error() string { return string(e) }

// verdict is the meaning of a failed request.
type verdict struct {
	cause     objectstore.Cause
	detail    string
	transient bool // whether an immediate retry may succeed
}

// classify interprets an error of the client. The detail has none of the given credentials.
func classify(err error, used ...credentials.Value) verdict {
	if r, ok := errors.AsType[minio.ErrorResponse](err); ok {
		if _, known := knownCodes[r.Code]; !known { // a short key, such as "minio", can be part of a known code by chance
			r.Code = withoutSecrets(r.Code, used)
		}
		r.Message, r.Region = withoutSecrets(r.Message, used), withoutSecrets(r.Region, used)
		return classifyResponse(r)
	}
	if e, ok := errors.AsType[protocolError](err); ok {
		return verdict{cause: objectstore.Failed, detail: e.Error()}
	}
	netErr, isNetErr := errors.AsType[net.Error](err)
	_, untrusted := errors.AsType[*tls.CertificateVerificationError](err)
	switch {
	case errors.Is(err, errStalled):
		return verdict{cause: objectstore.Slow, detail: errStalled.Error()}
	case errors.Is(err, errNotS3):
		return verdict{cause: objectstore.Failed, detail: errNotS3.Error()}
	case untrusted:
		return verdict{cause: objectstore.Unreachable, detail: networkDetail(err) + "; for a private certificate authority, set AWS_CA_BUNDLE"}
	case isNetErr || errors.Is(err, io.ErrUnexpectedEOF):
		return verdict{objectstore.Unreachable, withoutSecrets(networkDetail(err), used), !isNetErr || !netErr.Timeout()}
	}
	return verdict{cause: objectstore.Failed, detail: "invalid response: " + withoutSecrets(err.Error(), used)}
}

// networkDetail describes a failed connection without the request's URL.
func networkDetail(err error) string {
	if e, ok := errors.AsType[*url.Error](err); ok {
		err = e.Err
	}
	switch text := err.Error(); {
	case errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, io.EOF) || strings.HasPrefix(text, "Connection closed by foreign host"):
		return "the connection was closed before the response was complete"
	case strings.Contains(text, "malformed"): // quotes the response
		return "the response is not valid HTTP; check the endpoint's port and scheme"
	default:
		return text
	}
}

// withoutSecrets prepares a store's text for a log line. It drops a text that repeats credentials or a part of a signed request.
func withoutSecrets(text string, used []credentials.Value) string {
	secrets := []string{"Credential", "Signature=", "Security-Token"}
	for _, v := range used {
		secrets = append(secrets, v.AccessKeyID, v.SecretAccessKey, v.SessionToken)
	}
	lower := strings.ToLower(text)
	for _, secret := range secrets {
		secret = secret[:min(len(secret), 12)] // also finds a truncated copy
		if secret != "" && (strings.Contains(lower, strings.ToLower(secret)) || strings.Contains(text, url.QueryEscape(secret))) {
			return ""
		}
	}
	return strings.Join(strings.FieldsFunc(fmt.Sprintf("%.200s", text), func(r rune) bool { return r == ' ' || !unicode.IsPrint(r) }), " ")
}

// knownCodes has the error codes whose meaning does not follow from the HTTP status, or that have a remedy.
var knownCodes = map[string]verdict{
	"NoSuchKey":             {cause: objectstore.NotFound},
	"NoSuchBucket":          {cause: objectstore.NoBucket, detail: "create the bucket, or correct its name"},
	"AccessDenied":          {cause: objectstore.Denied, detail: "the credentials need s3:GetObject, s3:PutObject, s3:DeleteObject and s3:ListBucket"},
	"InvalidAccessKeyId":    {cause: objectstore.Denied, detail: "the store does not know the access key ID"},
	"SignatureDoesNotMatch": {cause: objectstore.Denied, detail: "the secret access key is wrong, or a proxy changes the request"},
	"ExpiredToken":          {cause: objectstore.Denied, detail: "the session token has expired"},
	"TokenRefreshRequired":  {cause: objectstore.Denied, detail: "the session token has expired"},
	"InvalidToken":          {cause: objectstore.Denied, detail: "the session token is invalid"},
	"RequestTimeTooSkewed":  {cause: objectstore.Denied, detail: "the clocks of this machine and the store differ too much; synchronize them"},
	"InternalError":         {cause: objectstore.Failed, transient: true},
	"InvalidObjectState":    {cause: objectstore.Failed, detail: "the object is in an archive storage class; restore it"},

	"AuthorizationHeaderMalformed": wrongRegion, "InvalidRegion": wrongRegion, "PermanentRedirect": wrongRegion, "IllegalLocationConstraintException": wrongRegion,

	"SlowDown": throttled, "SlowDownRead": throttled, "SlowDownWrite": throttled, "RequestLimitExceeded": throttled, "RequestTimeout": throttled,
	"ServiceUnavailable": throttled,

	"QuotaExceeded": full, "InsufficientCapacity": full, "XMinioStorageFull": full, "XMinioAdminBucketQuotaExceeded": full,
}

var (
	wrongRegion = verdict{cause: objectstore.Failed, detail: "the region is probably wrong; set AWS_REGION"}
	throttled   = verdict{cause: objectstore.Slow, transient: true}
	full        = verdict{cause: objectstore.Full}
)

func classifyResponse(r minio.ErrorResponse) verdict {
	if r.StatusCode == 0 { // the client's own complaint about a successful response
		return verdict{cause: objectstore.Failed, detail: "invalid response; check the endpoint: " + r.Message}
	}
	detail := fmt.Sprintf("HTTP %d", r.StatusCode)
	// Without an S3 error document, the client invents a code from the status, such as NoSuchKey for any 404.
	if r.XMLName.Local != "Error" || !errorCodes.MatchString(r.Code) {
		v := classifyStatus(r.StatusCode)
		if v.detail = detail; r.XMLName.Local != "Error" && r.StatusCode < 500 && !v.transient {
			v.detail += " without an S3 error code; check the endpoint"
		}
		return v
	}
	detail += " " + r.Code
	v, known := knownCodes[r.Code]
	if v == wrongRegion && regionNames.MatchString(r.Region) {
		v.detail = "the bucket is in another region; set AWS_REGION=" + r.Region
	}
	if !known {
		if v = classifyStatus(r.StatusCode); v.cause != objectstore.Denied {
			v.detail = r.Message
		}
	}
	if v.detail != "" {
		detail += ": " + v.detail
	}
	v.detail = detail
	return v
}

func classifyStatus(status int) verdict {
	switch status {
	case http.StatusUnauthorized, http.StatusForbidden:
		return verdict{cause: objectstore.Denied}
	case http.StatusRequestTimeout, http.StatusTooManyRequests:
		return throttled
	case http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		return verdict{cause: objectstore.Unreachable, transient: true}
	case http.StatusInsufficientStorage:
		return full
	}
	return verdict{cause: objectstore.Failed, transient: status == http.StatusInternalServerError}
}
