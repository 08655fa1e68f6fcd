package s3

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"strings"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/warrenmq/warren/internal/objectstore"
)

var (
	errorCodes   = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9._-]{1,63}$`)
	accessKeyIDs = regexp.MustCompile(`^[A-Z0-9]{16,}$`)
	bareRefusals = regexp.MustCompile(`^(?i:access ?denied|forbidden|permission denied)?\.?$`)
	httpStatuses = regexp.MustCompile(`^[1-5][0-9][0-9]\b`)
	regionNames  = regexp.MustCompile(`^[a-z0-9-]{1,32}$`)
)

func isErrorCode(text string) bool {
	return errorCodes.MatchString(text) && !accessKeyIDs.MatchString(text)
}

// protocolError is a response that breaks the rules of the S3 API.
type protocolError string

func (e protocolError) Error() string { return string(e) }

// verdict is the meaning of a failed request.
type verdict struct {
	cause     objectstore.Cause
	detail    string
	transient bool // whether an immediate retry may succeed
	timedOut  bool // whether a retry may succeed, but can take as long again
	expired   bool // whether a retry needs new credentials
}

// classify interprets an error of the client. The detail has none of the given credentials.
func (c call) classify(err error, used ...credentials.Value) verdict {
	if r, ok := errors.AsType[minio.ErrorResponse](err); ok {
		if _, known := knownCodes[r.Code]; !known { // a short key, such as "minio", can be part of a known code by chance
			r.Code = withoutSecrets(r.Code, used)
		}
		r.Message, r.Region = withoutSecrets(r.Message, used), withoutSecrets(r.Region, used)
		return c.classifyResponse(r)
	}
	if e, ok := errors.AsType[protocolError](err); ok {
		return verdict{cause: objectstore.Failed, detail: e.Error()}
	}
	netErr, isNetErr := errors.AsType[net.Error](err)
	_, untrusted := errors.AsType[*tls.CertificateVerificationError](err)
	switch {
	case errors.Is(err, errStalled):
		return verdict{cause: objectstore.Slow, detail: errStalled.Error(), timedOut: true}
	case errors.Is(err, errNotS3):
		return verdict{cause: objectstore.Failed, detail: errNotS3.Error()}
	case untrusted:
		return verdict{cause: objectstore.Unreachable, detail: networkDetail(err) + "; for a private certificate authority, set AWS_CA_BUNDLE"}
	case isNetErr || errors.Is(err, io.ErrUnexpectedEOF):
		timedOut := isNetErr && netErr.Timeout()
		return verdict{cause: objectstore.Unreachable, detail: withoutSecrets(networkDetail(err), used), transient: !timedOut, timedOut: timedOut}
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

// knownCodes has the error codes whose meaning does not follow from the HTTP status, or that have a remedy. It marks as transient every
// code that minio-go retries, and the codes for a conflict or for a request that was corrupted on its way.
var knownCodes = map[string]verdict{
	"NoSuchKey":             {cause: objectstore.NotFound},
	"NoSuchBucket":          {cause: objectstore.NoBucket, detail: "create the bucket, or correct its name"},
	"AccessDenied":          {cause: objectstore.Denied},
	"InvalidAccessKeyId":    {cause: objectstore.Denied, detail: "the store does not know the access key ID"},
	"SignatureDoesNotMatch": {cause: objectstore.Denied, detail: "the secret access key is wrong, or a proxy changes the request"},
	"InvalidToken":          {cause: objectstore.Denied, detail: "the session token is invalid"},
	"RequestTimeTooSkewed":  {cause: objectstore.Denied, detail: "the clocks of this machine and the store differ too much; synchronize them"},
	"InvalidObjectState":    {cause: objectstore.Failed},

	"ExpiredToken": expired, "ExpiredTokenException": expired, "TokenRefreshRequired": expired,

	"AuthorizationHeaderMalformed": wrongRegion, "InvalidRegion": wrongRegion, "PermanentRedirect": wrongRegion, "IllegalLocationConstraintException": wrongRegion,

	"PathStyleDomainForbidden": needsHostName, "SecondLevelDomainForbidden": needsHostName, "VirtualHostDomainRequired": needsHostName,

	"SlowDown": throttled, "SlowDownRead": throttled, "SlowDownWrite": throttled, "RequestLimitExceeded": throttled, "RequestTimeout": throttled,
	"ServiceUnavailable": throttled, "Throttling": throttled, "ThrottlingException": throttled, "RequestThrottled": throttled,
	"KMS.ThrottlingException": throttled, "TooManyRequests": throttled,

	"InternalError": sporadic, "RequestError": sporadic, "ConditionalRequestConflict": sporadic, "OperationAborted": sporadic,
	"BadDigest": sporadic, "IncompleteBody": sporadic, "XAmzContentSHA256Mismatch": sporadic,

	"QuotaExceeded": full, "InsufficientCapacity": full, "XMinioStorageFull": full, "XMinioAdminBucketQuotaExceeded": full,
}

var (
	expired       = verdict{cause: objectstore.Denied, detail: "the session token has expired", transient: true, expired: true}
	wrongRegion   = verdict{cause: objectstore.Failed, detail: "the region is probably wrong; set AWS_REGION"}
	needsHostName = verdict{cause: objectstore.Failed, detail: "the store needs the bucket in the host name; set WARREN_OBJECT_STORE_ADDRESSING=virtual"}
	throttled     = verdict{cause: objectstore.Slow, transient: true}
	sporadic      = verdict{cause: objectstore.Failed, transient: true}
	full          = verdict{cause: objectstore.Full}
)

// classifyResponse describes a response by its status, its code and its message. Any advice comes after them.
func (c call) classifyResponse(r minio.ErrorResponse) verdict {
	// Without an S3 error document, the client invents a code from the status, such as NoSuchKey for any 404.
	v, documented := classifyStatus(r.StatusCode), r.XMLName.Local == "Error"
	detail := fmt.Sprintf("HTTP %d", r.StatusCode)
	switch {
	case r.StatusCode == 0: // the client's own complaint about a successful response
		return verdict{cause: objectstore.Failed, detail: "invalid response; check the endpoint: " + r.Message}
	case !documented && r.StatusCode < 500 && !v.transient:
		v.detail = detail + " without an S3 error code; check the endpoint"
		return v
	case !documented:
		v.detail = detail
		return v
	}
	if isErrorCode(r.Code) {
		detail += " " + r.Code
	}
	if message := strings.TrimSuffix(r.Message, "."); message != "" {
		detail += ": " + message
	}
	if known, ok := knownCodes[r.Code]; ok {
		known.transient = known.transient || v.transient
		v = known
	}
	if advice := cmp.Or(c.advice(r), v.detail); advice != "" {
		detail += "; " + advice
	}
	v.detail = detail
	return v
}

// advice returns a remedy that depends on the call or on the response's content, or "".
func (c call) advice(r minio.ErrorResponse) string {
	switch {
	case knownCodes[r.Code] == wrongRegion && regionNames.MatchString(r.Region):
		return "the bucket is in another region; set AWS_REGION=" + r.Region
	case r.Code == "InvalidObjectState":
		return fmt.Sprintf("restore s3://%s/%s from its archive storage class", c.location.Bucket, c.name(c.key))
	case r.Code != "AccessDenied":
		return ""
	}
	var guesses []string // only where the store gives no reason of its own
	unexplained := bareRefusals.MatchString(r.Message)
	if unexplained {
		guesses = append(guesses, "the credentials need "+cmp.Or(c.permission, "s3:GetObject, s3:PutObject, s3:DeleteObject and s3:ListBucket"))
	}
	if c.op == objectstore.OpPut && c.encryption.Algorithm == "" && (unexplained || strings.Contains(r.Message, "explicit deny")) {
		guesses = append(guesses, "if a policy requires an encryption header, set WARREN_OBJECT_STORE_ENCRYPTION")
	}
	return strings.Join(guesses, "; ")
}

// classifyStatus marks as transient the statuses that minio-go retries.
func classifyStatus(status int) verdict {
	const nginxClientClosed, cloudflareUnknown = 499, 520
	switch status {
	case http.StatusUnauthorized, http.StatusForbidden:
		return verdict{cause: objectstore.Denied}
	case http.StatusRequestTimeout, http.StatusTooManyRequests:
		return throttled
	case http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout, nginxClientClosed, cloudflareUnknown:
		return verdict{cause: objectstore.Unreachable, transient: true}
	case http.StatusInsufficientStorage:
		return full
	}
	return verdict{cause: objectstore.Failed, transient: status == http.StatusInternalServerError}
}
