package servers

import (
	"errors"
	"io/fs"
	"os"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"reparto/internal/test/testkit"
)

func TestRabbitMQ_StoppedAndStarted_AnswersAgain(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	var dir string
	t.Run("test", func(t *testing.T) {
		r := NewRabbitMQ(t)
		dir = r.Dir
		for _, stop := range testkit.Scale([]func(T){r.StopApp}, []func(T){r.Stop, r.Kill}) {
			conn, err := amqp.Dial(r.URL(""))
			if err != nil {
				t.Fatal(err)
			}
			if sum := r.Eval(t, "1 + 1."); sum != "2" {
				t.Errorf("the server evaluates 1 + 1 as %q", sum)
			}
			closed := conn.NotifyClose(make(chan *amqp.Error, 1))
			stop(t)
			<-closed
			if conn, err := amqp.Dial(r.URL("")); err == nil {
				_ = conn.Close()
				t.Error("a stopped server answers")
			}
			r.Start(t)
		}
		conn, err := amqp.Dial(r.URL(""))
		if err != nil {
			t.Fatal(err)
		}
		_ = conn.Close()
	})
	if _, err := os.Stat(dir); dir != "" && !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the server's directory still exists after the test: %v", err)
	}
}
