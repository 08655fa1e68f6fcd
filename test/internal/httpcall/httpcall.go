// Package httpcall sends HTTP requests for tests. Callers pass credentials in the URL.
package httpcall

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
)

// Do sends a request with an optional JSON body. The status is 0 if no response arrived.
func Do(ctx context.Context, client *http.Client, method, url, body string) (status int, response []byte, err error) {
	req, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	if err != nil {
		return 0, nil, err
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := client.Do(req)
	if err != nil {
		return 0, nil, err
	}
	defer resp.Body.Close()
	response, err = io.ReadAll(resp.Body)
	return resp.StatusCode, response, err
}

// JSON is like Do, but requires status 200 for GET and any 2xx status for other methods. If result is not nil, it receives the decoded
// response.
func JSON(ctx context.Context, client *http.Client, method, url, body string, result any) error {
	status, response, err := Do(ctx, client, method, url, body)
	switch {
	case err != nil:
		return err
	case status/100 != 2, method == http.MethodGet && status != http.StatusOK:
		return fmt.Errorf("%s %s: %d %s: %s", method, url, status, http.StatusText(status), response)
	case result != nil:
		return json.Unmarshal(response, result)
	}
	return nil
}

// Get returns the body at url. Any status other than 200 is an error.
func Get(ctx context.Context, url string) (string, error) {
	status, response, err := Do(ctx, http.DefaultClient, http.MethodGet, url, "")
	if err == nil && status != http.StatusOK {
		err = fmt.Errorf("GET %s: %d %s: %s", url, status, http.StatusText(status), response)
	}
	return string(response), err
}
