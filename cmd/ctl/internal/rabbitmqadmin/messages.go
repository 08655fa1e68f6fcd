package rabbitmqadmin

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"unicode/utf8"
)

// payloadMaxBytes limits a payload from standard input. No node accepts a larger message.
const payloadMaxBytes = 512 << 20

func (c *call) publish(ctx context.Context) error {
	v, err := c.parseArguments()
	if err != nil {
		return err
	}
	if !v.has("payload") {
		if v["payload_encoding"] != "string" {
			c.warn("payload_encoding applies only to payload=...; standard input is published as it is")
		}
		v["payload_encoding"] = "string"
		v["payload"], err = readPayload(ctx, c.In)
		if err != nil {
			return err
		}
	}
	if v["payload_encoding"] == "string" && !utf8.ValidString(v["payload"]) {
		v["payload"], v["payload_encoding"] = base64.StdEncoding.EncodeToString([]byte(v["payload"])), "base64"
	}
	response, err := c.request(ctx, v)
	if err != nil {
		return err
	}
	var result struct{ Routed bool }
	if err := json.Unmarshal(response, &result); err != nil {
		return fmt.Errorf("invalid response from the node: %w", err)
	}
	text := "Message published"
	switch {
	case !result.Routed:
		text += " but NOT routed"
	case c.version2 != nil:
		text += " and routed successfully"
	}
	if c.version2 != nil {
		return c.print(text + "\n")
	}
	return c.status(text)
}

// readPayload reads to the end of the input. If ctx ends first, the read continues until the process exits.
func readPayload(ctx context.Context, in io.Reader) (string, error) {
	var payload strings.Builder
	done := make(chan error, 1)
	go func() {
		n, err := io.Copy(&payload, io.LimitReader(in, payloadMaxBytes+1))
		if n > payloadMaxBytes {
			err = fmt.Errorf("the payload exceeds %d MiB", payloadMaxBytes>>20)
		}
		done <- err
	}()
	select {
	case err := <-done:
		return payload.String(), err
	case <-ctx.Done():
		return "", errors.New("interrupted; nothing was published")
	}
}

// get fetches messages. With ack_requeue_false or reject_requeue_false, the node removes them before it responds. Therefore get checks its
// output before the request, and saves the response if the output fails anyway.
func (c *call) get(ctx context.Context) error {
	v, err := c.parseArguments()
	if err != nil {
		return err
	}
	file, removes := v["payload_file"], strings.HasSuffix(v["ackmode"], "_false")
	if v.has("payload_file") {
		if v["count"] != "1" {
			return usageError("Cannot get multiple messages using payload_file")
		}
		err = checkWritable(file)
	} else if c.format == "bash" {
		return usageError("the format bash shows only names, and messages have none; use another format")
	}
	if err == nil {
		_, err = c.Out.Write(nil) // fails if the output is closed or is /dev/full
	}
	if err != nil {
		return fmt.Errorf("no message was fetched: %w", err)
	}
	if removes {
		ctx = context.WithoutCancel(ctx) // an interrupt must not drop the response
		signal.Ignore(syscall.SIGPIPE)   // a broken pipe must return an error instead of killing the process
	}
	delete(v, "payload_file")
	response, err := c.request(ctx, v)
	if err != nil {
		return err
	}
	err = c.showMessages(response, file)
	if err != nil && removes && string(response) != "[]" {
		return saveMessages(response, err)
	}
	return err
}

func (c *call) showMessages(response []byte, payloadFile string) error {
	if payloadFile == "" {
		return c.show(response, nil)
	}
	var messages []struct {
		Payload  string
		Encoding string `json:"payload_encoding"`
	}
	err := json.Unmarshal(response, &messages)
	if err != nil {
		return fmt.Errorf("invalid response from the node: %w", err)
	}
	if len(messages) == 0 { // scripts repeat the command until it fails
		return errors.New("the queue is empty, so the payload file was not written")
	}
	payload := []byte(messages[0].Payload)
	if messages[0].Encoding == "base64" {
		payload, err = base64.StdEncoding.DecodeString(messages[0].Payload)
	}
	if err != nil {
		return fmt.Errorf("invalid response from the node: %w", err)
	}
	f, err := os.Create(payloadFile)
	if err != nil {
		return err
	}
	if err := writeAndClose(f, payload); err != nil {
		return err
	}
	return c.show(response, []string{"routing_key", "exchange", "message_count", "payload_bytes", "redelivered"})
}

// checkWritable returns an error if a file cannot be written. It leaves the file as it is.
func checkWritable(file string) error {
	info, err := os.Stat(file)
	if err == nil && info.Mode()&fs.ModeNamedPipe != 0 { // closing a pipe would end its reader's input
		return nil
	}
	_, err = os.Lstat(file)
	isNew := errors.Is(err, fs.ErrNotExist)
	f, err := os.OpenFile(file, os.O_WRONLY|os.O_CREATE, 0o666)
	if err != nil {
		return err
	}
	_, err = f.Write(nil)
	err = errors.Join(err, f.Close())
	if isNew {
		err = errors.Join(err, os.Remove(file))
	}
	return err
}

// writeAndClose writes content to f, and syncs f if it is a regular file.
func writeAndClose(f *os.File, content []byte) error {
	_, err := f.Write(content)
	info, statErr := f.Stat()
	if err == nil && statErr == nil && info.Mode().IsRegular() {
		err = f.Sync()
	}
	return errors.Join(err, statErr, f.Close())
}

// saveMessages keeps messages that have left their queue but could not be shown. It writes them to a file in the working directory or the
// temporary directory. If both fail, the returned error contains the messages.
func saveMessages(response []byte, cause error) error {
	for _, dir := range []string{".", os.TempDir()} {
		f, err := os.CreateTemp(dir, Name+"-messages-*.json")
		if err != nil {
			continue
		}
		if err := writeAndClose(f, response); err != nil {
			cause = errors.Join(cause, err, os.Remove(f.Name()))
			continue
		}
		return fmt.Errorf("%w\nThe messages have left the queue. They are saved in %s", cause, f.Name())
	}
	return fmt.Errorf("%w\nThe messages have left the queue and could not be saved in a file. They are:\n%s", cause, response)
}
