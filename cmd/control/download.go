package control

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
)

// refusalBytes is the maximum number of bytes that Download reads from an error response.
const refusalBytes = 64 << 10

// Download returns the response body as a stream. The caller must close it.
func (c *Client) Download(ctx context.Context, path string) (io.ReadCloser, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, c.base+path, nil)
	if err != nil {
		return nil, err
	}
	r.Header.Set("Accept-Encoding", "identity") // compression by a proxy would slow the download
	if c.user != nil {
		r.SetBasicAuth(c.Login())
	}
	resp, err := c.http.Do(r)
	if addressed, ok := errors.AsType[*url.Error](err); ok { // every error from http.Client.Do is a *url.Error
		return nil, fmt.Errorf("%w at %s: %w", ErrUnreachable, c.location, addressed.Err)
	}
	if resp.StatusCode == http.StatusOK {
		return resp.Body, nil
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(io.LimitReader(resp.Body, refusalBytes))
	if err != nil {
		return nil, fmt.Errorf("invalid response from the node at %s: %w", c.location, err)
	}
	return nil, &Refusal{resp.StatusCode, refusalText(resp.StatusCode, b), b}
}
