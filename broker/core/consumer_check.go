package core

import "context"

// CheckConsume runs the same checks as Consume but does not subscribe. It skips any check that needs the queue's leader.
func (s *Session) CheckConsume(ctx context.Context, name string, o ConsumeOptions) error {
	if err := s.CheckConsumerCount(len(s.consumers)); err != nil {
		return err
	}
	_, err := s.NewSubscriber(ctx, name, o)
	return err
}
