package streams

import (
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/internal/auditlog"
	"github.com/warrenmq/warren/broker/management/spec"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/broker/setting"
	"github.com/warrenmq/warren/internal/broker/typed"
	"github.com/warrenmq/warren/internal/errcode"
	"github.com/warrenmq/warren/internal/xslices"
)

// SuperStreams creates and deletes super streams. The audit log gets an event for the exchange, and for each partition and binding.
type SuperStreams struct {
	Defs          api.Catalog
	Operations    *auditlog.Operations
	MaxPartitions int
}

// Routes returns the route table.
func (s *SuperStreams) Routes() []api.Route {
	return []api.Route{
		{
			Match: "PUT /api/stream/super-streams/{vhost}/{name}", Tag: api.Management, VHost: api.VHostAccess,
			DryRun: api.Sandboxed, Handler: s.create, Body: "partitions:integer binding-keys:string arguments:object",
		},
		// Deleting a stream wakes every connection of the stream protocol.
		{
			Match: "DELETE /api/warren/super-streams/{vhost}/{name}", Tag: api.Management, VHost: api.VHostAccess, MustExist: true,
			Cost: api.Total, DryRun: api.Sandboxed, Handler: s.delete,
		},
	}
}

func (s *SuperStreams) create(w http.ResponseWriter, r *http.Request, p api.Params) error {
	body, err := s.Defs.BodyIn(r, p)
	if err != nil {
		return err
	}
	super := core.SuperStreamSpec{Name: p["name"]}
	super.BindingKeys, err = s.bindingKeys(body)
	if err != nil {
		return err
	}
	super.Arguments, err = partitionArguments(body)
	if err != nil {
		return err
	}
	super.Partitions = xslices.Map(super.BindingKeys, func(key string) string { return super.Name + "-" + key })
	return s.Operations.Perform(w, r, p["vhost"], func(session *core.Session) (bool, error) {
		err := core.SuperStreams{Session: session, MaxPartitions: s.MaxPartitions}.Create(r.Context(), super)
		return false, refusal(err) // RabbitMQ responds with 204, not 201
	})
}

// bindingKeys returns one key per partition.
func (s *SuperStreams) bindingKeys(body spec.Object) (keys []string, err error) {
	switch count, listed := body["partitions"], body["binding-keys"]; {
	case count == nil && listed == nil:
		return nil, api.BadRequest("Must specify partitions or binding keys")
	case count != nil && listed != nil:
		return nil, api.BadRequest("Specify partitions or binding keys, not both")
	case count != nil:
		return s.numberedKeys(count)
	}
	listed, _ := body["binding-keys"].(string)
	for key := range strings.SplitSeq(listed, ",") {
		key = strings.Trim(key, " ")
		if key == "" {
			continue
		}
		if len(keys) == s.MaxPartitions {
			return nil, s.tooManyPartitions()
		}
		keys = append(keys, key)
	}
	if len(keys) == 0 {
		return nil, api.BadRequest("The binding keys must be a string with at least one key, separated by commas")
	}
	return keys, nil
}

func (s *SuperStreams) numberedKeys(count any) (keys []string, err error) {
	n, err := typed.Integer(count)
	switch {
	case err != nil:
		return nil, api.BadRequest("The partitions must be a number")
	case n < 1:
		return nil, api.BadRequest("The partition number must be greater than 0")
	case n > int64(s.MaxPartitions):
		return nil, s.tooManyPartitions()
	}
	for i := range int(n) {
		keys = append(keys, strconv.Itoa(i))
	}
	return keys, nil
}

func (s *SuperStreams) tooManyPartitions() error {
	return api.BadRequest(fmt.Sprintf("A super stream can have at most %d partitions (stream.max_super_stream_partitions)", s.MaxPartitions))
}

// partitionArguments converts the arguments to the strings that the stream protocol uses. It refuses an unknown argument, because a
// misspelled limit would let the partitions grow without bound.
func partitionArguments(body spec.Object) (map[string]string, error) {
	given := spec.ObjectOf(body["arguments"])
	if given == nil && body["arguments"] != nil {
		return nil, api.BadRequest("The arguments must be an object")
	}
	arguments := make(map[string]string)
	for _, key := range api.SortedKeys(given) {
		if setting.OfStreamProtocol(key) == nil {
			return nil, api.BadRequest(fmt.Sprintf("Unknown argument %s; use max-age, max-length-bytes, stream-max-segment-size-bytes, "+
				"stream-filter-size-bytes, queue-leader-locator or initial-cluster-size", typed.Quote(key)))
		}
		text, isText := given[key].(string)
		if !isText {
			n, err := typed.Integer(given[key])
			if err != nil {
				return nil, api.BadRequest(fmt.Sprintf("The argument %s must be a string or an integer", key))
			}
			text = strconv.FormatInt(n, 10)
		}
		arguments[key] = text
	}
	return arguments, nil
}

func (s *SuperStreams) delete(w http.ResponseWriter, r *http.Request, p api.Params) error {
	return api.InPath(s.Operations.Perform(w, r, p["vhost"], func(session *core.Session) (bool, error) {
		err := core.SuperStreams{Session: session}.Delete(r.Context(), p["name"])
		if errors.Is(err, topology.ErrAccessRefused) && strings.HasPrefix(p["name"], "amq.") {
			return false, api.BadRequest(fmt.Sprintf("'%s' is not a super stream; the prefix amq. is reserved for built-in exchanges", p["name"]))
		}
		return false, refusal(err)
	}))
}

// refusal converts the errors that Operations.Perform does not know.
func refusal(err error) error {
	e, ok := errors.AsType[*core.Error](err)
	switch {
	case ok && errors.Is(err, core.ErrStreamExists):
		return api.BadRequest(e.Text + ": it already exists").WithCode(errcode.PreconditionFailed)
	case ok && e.Kind == core.PreconditionFailed:
		return api.BadRequest(e.Text).WithCode(errcode.Of(err).Code)
	}
	return err
}
