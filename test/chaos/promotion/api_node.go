package promotion

import (
	"context"
	"io"
	"maps"
	"net/http"

	"github.com/warrenmq/warren/cmd/control"
)

// apiNode sends requests whose body or response is a backup, which may take longer than other requests.
type apiNode struct {
	site  *Site
	index int
}

// Exchange implements restore.Node.
func (n apiNode) Exchange(ctx context.Context, method, path string, header http.Header, body io.Reader) (content []byte, err error) {
	err = n.site.withClient(ctx, commandLimit, func(ctx context.Context, c *http.Client) error {
		request, err := http.NewRequestWithContext(ctx, method, n.site.url(n.index, path), body)
		if err != nil {
			return err
		}
		maps.Copy(request.Header, header)
		response, err := c.Do(request)
		if err != nil {
			return err
		}
		defer response.Body.Close()
		if content, err = io.ReadAll(response.Body); err == nil && response.StatusCode/100 != 2 {
			return &control.Refusal{Code: response.StatusCode, Reason: string(content), Body: content}
		}
		return err
	})
	return content, err
}

// outageContents returns the queues of an Outage.
func (s *Site) outageContents(ctx context.Context) (contents Contents, err error) {
	err = Retry(ctx, "back up "+s.Name, func(node int) error {
		file, err := apiNode{s, node}.Exchange(ctx, http.MethodGet, "/api/warren/backup?vhost="+outageVHost, nil, nil)
		if err == nil {
			contents, err = ReadContents(file, outageVHost)
		}
		return err
	})
	return contents, err
}
