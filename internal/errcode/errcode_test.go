package errcode

import (
	"errors"
	"fmt"
	"testing"
)

func TestDetailsSurviveWrapping(t *testing.T) {
	cause, q := errors.New("text"), Queue("/", "q")
	err := InUse.Wrap(fmt.Errorf("delete: %w", About(Locked.Wrap(cause), 1, q, Exchange("/", "x"))))
	if got := Of(err); got != (Details{Code: InUse, Resource: q}) || err.Error() != "delete: text" || !errors.Is(err, cause) {
		t.Errorf("got %q with %+v", err, got)
	}
	if err := InUse.Wrap(nil); err != nil {
		t.Errorf("nil became %#v", err)
	}
}

func TestResponsesHaveOnlyDocumentedCodes(t *testing.T) {
	for _, c := range []struct {
		status     int
		code, want Code
	}{{400, QueueLimit, QueueLimit}, {503, ReplicaIncomplete, Unavailable}, {428, "", PreconditionFailed}, {418, "", BadRequest}, {502, "", Internal}} {
		if got := ForResponse(c.status, c.code); got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

// The texts are those of 0.4.0. They must not follow a rewording.
func TestTextDecidesOnlyIfNoCodeWasSent(t *testing.T) {
	for text, want := range map[string]Code{
		"Not Found":                                  ObjectNotFound,
		"vhost_not_found":                            VHostNotFound,
		"exchange_not_found":                         NotFound,
		"vhost_or_user_not_found":                    NotFound,
		"classic_queue_not_supported":                NotReplicated,
		"Unauthorized":                               NoCredentials,
		"Login failed":                               LoginFailed,
		"User can only log in via localhost":         LoopbackOnly,
		"Not administrator user":                     MissingTag,
		"User not authorised to access object":       MissingTag,
		"User not authorised to access virtual host": AccessRefused,
		"Access refused.":                            AccessRefused,
		"its replica lacks data or disk space":       ReplicaIncomplete,
		"queue 'a' not empty' in vhost '/' in use":   InUse,
		"queue 'a' in use' in vhost '/' not empty":   NotEmpty,
		"no queue 'Login failed' in vhost '/'":       "",

		"cannot create vhost 'v': vhost limit of 1 is reached":                                    VHostLimit,
		"NOT_ALLOWED - access to vhost '/' refused for user 'u'":                                  AccessRefused,
		"ACCESS_REFUSED - write access to exchange 'amq.topic' in vhost '/' refused for user 'u'": AccessRefused,
		"write access to topic 'k' in exchange 'x' in vhost '/' refused for user 'u'":             TopicRefused,
		"PRECONDITION_FAILED - user_id property set to 'a' but authenticated user was 'b'":        WrongUserID,
	} {
		if got := Received("", text); got != want {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
		if got := Received("newer", text); got != "newer" {
			t.Errorf("%s: %q replaced the code that was sent", text, got)
		}
	}
}
