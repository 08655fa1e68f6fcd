package api

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/wait"
	"github.com/warrenmq/warren/internal/xslices"
)

// Rows is a list whose items are too large to hold all at once. It has a small row for each item, and describes the rows in batches while
// it writes the response.
type Rows[R, T any] struct {
	List []R
	// Names returns the texts that the "name" query parameter searches.
	Names func(R) []string
	// Describe returns one item for each row, or nil if the row's object no longer exists.
	Describe func(ctx context.Context, rows []R) ([]*T, error)
}

// Each returns a Rows.Describe function that converts one row at a time.
func Each[R, T any](show func(R) T) func(context.Context, []R) ([]*T, error) {
	return func(_ context.Context, rows []R) ([]*T, error) {
		items := xslices.Map(rows, func(row R) *T { return new(show(row)) })
		return items, nil
	}
}

// ItemBytes estimates the memory of one described item, with the samples that a request asks for.
func ItemBytes(q url.Values) int64 {
	const itemBytes, sampleBytes, maxSamples = 8 << 10, 1 << 10, 500
	bytes := int64(itemBytes)
	for name := range strings.FieldsSeq(Sampling) {
		if family, isAge := strings.CutSuffix(name, "_age"); isAge {
			age, _ := strconv.ParseInt(q.Get(name), 10, 64)            // 0 if it is absent or invalid
			step, _ := strconv.ParseInt(q.Get(family+"_incr"), 10, 64) // 0 if it is absent or invalid
			if age > 0 && step > 0 {
				bytes += min(age/step, maxSamples) * sampleBytes
			}
		}
	}
	return bytes
}

// BatchSize returns the number of items that a request describes at once.
func BatchSize(q url.Values) int {
	return int(min(budget.QueryBatchBytes/ItemBytes(q), MaxPageSize))
}

// Reply responds with the list, applying the query parameters "columns", "sort" and "sort_reverse". If "page" is present, it also applies
// "name", "use_regex" and "page_size".
func (x Rows[R, T]) Reply(w http.ResponseWriter, r *http.Request) error {
	q, total := r.URL.Query(), len(x.List)
	column := q.Get("sort")
	if q.Get("page") != "" {
		match, err := NameFilterOf(r)
		if err != nil {
			return err
		}
		if match != nil {
			x.List = slices.DeleteFunc(slices.Clone(x.List), func(row R) bool { return !slices.ContainsFunc(x.Names(row), match) })
			if err := r.Context().Err(); err != nil { // a regular expression matches nothing once the context is done
				return fmt.Errorf("filtering the list did not finish in time; use a simpler expression: %w", err)
			}
		}
	}
	if column == "" {
		return x.replyInOrder(w, r, total)
	}
	keys := make([]SortKey, 0, len(x.List))
	var batch []*T
	err := x.eachBatch(r, func(items []*T) bool {
		for _, item := range items {
			keys = append(keys, KeyOf(FieldAt(reflect.ValueOf(item), column)))
		}
		batch = items
		return true
	})
	if err != nil {
		return err
	}
	if len(batch) == len(x.List) { // a short list is described only once, so its items show the values by which they were sorted
		return Rows[*T, T]{List: SortedByKeys(batch, keys, SortKey.Compare), Describe: described[T]}.replyInOrder(w, r, total)
	}
	x.List = SortedByKeys(x.List, keys, SortKey.Compare)
	return x.replyInOrder(w, r, total)
}

// replyInOrder responds with the filtered and sorted rows. total is their number before filtering.
func (x Rows[R, T]) replyInOrder(w http.ResponseWriter, r *http.Request, total int) error {
	q := r.URL.Query()
	reverse := q.Get("sort_reverse") == "true"
	if q.Get("page") == "" {
		x.List = PageItems(x.List, PageJSON{Page: 1, PageSize: len(x.List)}, reverse)
		return x.ReplyAll(w, r)
	}
	p, err := PageOf(q, len(x.List), total)
	if err != nil {
		return err
	}
	x.List = PageItems(x.List, p, reverse)
	return x.ReplyPage(w, r, p)
}

// eachBatch describes the rows until use returns false. Each batch has its own time limit.
func (x Rows[R, T]) eachBatch(r *http.Request, use func([]*T) bool) error {
	for rows := range slices.Chunk(x.List, BatchSize(r.URL.Query())) {
		if err := requestEnded(r.Context()); err != nil {
			return err
		}
		ctx, cancel := withNewTimeLimit(r.Context())
		items, err := x.Describe(ctx, rows)
		cancel()
		if err != nil || !use(items) {
			return err
		}
	}
	return nil
}

// ReplyAll responds with all rows, in their order. It applies only the query parameter "columns".
func (x Rows[R, T]) ReplyAll(w http.ResponseWriter, r *http.Request) error {
	return x.stream(w, r, "[", func(int) string { return "]" })
}

// ReplyPage responds with a page, which consists of all rows. As in RabbitMQ, the field item_count precedes the items, unless the page
// needs several batches.
func (x Rows[R, T]) ReplyPage(w http.ResponseWriter, r *http.Request, p PageJSON) error {
	start := fmt.Sprintf(`{"filtered_count":%d,`, p.FilteredCount)
	end := fmt.Sprintf(`"page":%d,"page_count":%d,"page_size":%d,"total_count":%d}`, p.Page, p.PageCount, p.PageSize, p.TotalCount)
	if len(x.List) > BatchSize(r.URL.Query()) {
		return x.stream(w, r, start+`"items":[`, func(items int) string { return fmt.Sprintf(`],"item_count":%d,%s`, items, end) })
	}
	page := Rows[*T, T]{Describe: described[T]}
	err := x.eachBatch(r, func(items []*T) bool {
		page.List = slices.DeleteFunc(slices.Clone(items), func(item *T) bool { return item == nil })
		return true
	})
	if err != nil {
		return err
	}
	return page.stream(w, r, fmt.Sprintf(`%s"item_count":%d,"items":[`, start, len(page.List)), func(int) string { return "]," + end })
}

// stream writes the items between start and end. If it fails after the response has begun, it aborts the connection, so that the client
// cannot mistake a part of the list for all of it.
func (x Rows[R, T]) stream(w http.ResponseWriter, r *http.Request, start string, end func(items int) string) error {
	out := itemWriter{w: w, local: CallerOf(r.Context()).Operator, pending: bytes.NewBufferString(start)}
	if columns := r.URL.Query().Get("columns"); columns != "" {
		out.columns = strings.Split(columns, ",")
	}
	err := x.eachBatch(r, func(items []*T) bool {
		for _, item := range items {
			if item != nil && out.err == nil {
				out.add(item)
			}
		}
		return out.err == nil
	})
	switch {
	case err == nil && out.err == nil:
		out.pending.WriteString(end(out.items))
		out.flush()
	case out.disconnected:
	case out.begun:
		panic(http.ErrAbortHandler)
	case err != nil:
		return err
	default:
		return errNotJSON
	}
	return nil
}

var errNotJSON = NewError(http.StatusInternalServerError, "internal_server_error", "cannot encode the response as JSON")

// stallTime disconnects a client that stops reading a list, because its request holds memory that others wait for.
const stallTime = 10 * time.Second

// itemWriter writes the elements of a JSON array.
type itemWriter struct {
	w       http.ResponseWriter
	local   bool     // the response goes to the control socket
	columns []string // nil for all
	pending *bytes.Buffer
	items   int
	pacer   wait.Pacer

	err                 error
	begun, disconnected bool
}

func (o *itemWriter) add(item any) {
	const flushBytes = 32 << 10
	if o.columns != nil {
		item = project(reflect.ValueOf(item), o.columns)
	}
	if o.items++; o.items > 1 {
		o.pending.WriteByte(',')
	}
	o.pacer.Step()
	if raw, encoded := item.(*json.RawMessage); encoded {
		o.pending.Write(*raw)
	} else if o.err = AppendJSON(o.pending, item); o.err != nil {
		return
	}
	if o.pending.Len() >= flushBytes {
		o.flush()
	}
}

func (o *itemWriter) flush() {
	if !o.begun {
		o.begun = true
		o.w.Header().Set("Content-Type", "application/json")
		o.w.WriteHeader(http.StatusOK)
	}
	if !o.local {
		_ = http.NewResponseController(o.w).SetWriteDeadline(time.Now().Add(stallTime)) // fails only if there is no connection
	}
	_, o.err = o.pending.WriteTo(o.w)
	o.disconnected = o.err != nil
}
