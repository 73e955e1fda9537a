package cluster

import (
	"context"

	"reparto/internal/core/task"
	"reparto/internal/engine/cluster/feed"
	"reparto/internal/engine/dispatch"
	"reparto/internal/engine/mail"
	"reparto/internal/wire/loop"
)

// message is the body of the kinds of mail that were released before topics. Which fields are set
// depends on the kind. A new message is a mail.Topic.
type message struct {
	Holder   string               `json:",omitempty"` // of the journal From
	ID       string               `json:",omitempty"`
	From     uint32               `json:",omitempty"`
	Question uint64               `json:",omitempty"`
	Result   *dispatch.LateResult `json:",omitempty"`
	Answer   *explanation         `json:",omitempty"`
	After    string               `json:",omitempty"`
	Limit    int                  `json:",omitempty"`
	Load     *load                `json:",omitempty"`
}

// Mail returns the mail of this balancer, for the topics of other packages.
func (c *Cluster) Mail() *mail.Box { return c.mail }

// serveMail sets the handlers of all messages of this package.
func (c *Cluster) serveMail() {
	freezeTasks.Serve(c.mail, c.freezeForPeer)
	cancelTasks.Serve(c.mail, c.cancelManyForPeer)
	proposeReplacement.Serve(c.mail, c.decideReplacement)
	alertTasks.Serve(c.mail, c.alertForPeer)
	answerTask.Serve(c.mail, c.answerForPeer)
	rescheduleTask.Serve(c.mail, c.rescheduleForPeer)
	sendSignal.Serve(c.mail, c.signalForPeer)
	followOutput.Serve(c.mail, c.hurryForPeer)
	tellWorkers.Serve(c.mail, c.ranks.receive)
	changesOf.Serve(c.mail, func(_ context.Context, q feed.Question) (feed.Batch, error) { return c.feed.Answer(q), nil })

	deliver := func(_ context.Context, _ uint32, m *message) error {
		c.questions.Deliver(m.Question, m)
		return nil
	}
	mail.Handle(c.mail, mail.CancelTask, c.cancelForPeer)
	mail.Handle(c.mail, mail.LateResult, c.takeResult)
	mail.Handle(c.mail, mail.Watch, c.watchForPeer)
	mail.Handle(c.mail, mail.AskExplanation, c.explainTo)
	mail.Handle(c.mail, mail.AnswerExplanation, deliver)
	mail.Handle(c.mail, mail.AskLoad, c.reportLoad)
	mail.Handle(c.mail, mail.AnswerLoad, deliver)
	c.mail.HandleRaw(task.CallbackStored, func(ctx context.Context, m *task.Message) error { return c.local.TakeCallback(ctx, string(m.Body)) })
}

// send stores a message for the holder of a journal.
func (c *Cluster) send(ctx context.Context, journal uint32, kind task.MessageKind, m message) error {
	return c.mail.Send(ctx, kind, mail.Letter{To: journal, Body: m})
}

// roster implements mail.Roster.
type roster struct{ c *Cluster }

func (r roster) Own() task.JournalInfo                 { return r.c.holder(r.c.ownJournal()) }
func (r roster) Journal(id uint32) task.JournalInfo    { return r.c.holder(id) }
func (r roster) Others() (map[uint32]string, []string) { return r.c.others() }

func (r roster) Loaded(id uint32) bool {
	_, loaded := r.c.journalState(id)
	return loaded
}

// settingsChanged applies what other balancers may have changed.
func (c *Cluster) settingsChanged(ctx context.Context, in task.Inbox) {
	c.homes.Changed()
	if c.opt.OnSettings != nil {
		c.opt.OnSettings()
	}
	if in.Settings {
		if err := c.refreshSettings(ctx); err != nil && c.local.Info().StoreError == nil { // else the dispatcher has logged it
			c.log.Warn("pauses of functions at other balancers can't be read", "error", err)
		}
	}
}

// refreshSettings retries until the settings are applied, since the event does not come
// again.
func (c *Cluster) refreshSettings(ctx context.Context) (err error) {
	for range 10 {
		if err = c.local.RefreshSettings(ctx); err == nil || !loop.Sleep(ctx, retryPause) {
			return nil
		}
	}
	return err
}
