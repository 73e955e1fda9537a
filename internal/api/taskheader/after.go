package taskheader

import (
	"errors"
	"strings"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/text/parse"
)

func (t *Task) after() *pb.After {
	if t.After == nil {
		t.After = &pb.After{}
	}
	return t.After
}

func setAfter(t *Task, value string) (err error) {
	t.after().TaskIds, err = parse.List(value)
	return err
}

func setAfterOptions(t *Task, value string) error {
	a := t.after()
	options := map[string]*bool{"pipe": &a.Pipe, "always": &a.Always, "omit-results": &a.OmitResults}
	words, err := parse.List(value)
	for _, word := range words {
		option := options[strings.ReplaceAll(strings.ToLower(word), "_", "-")]
		if option == nil {
			err = errors.ErrUnsupported
			break
		}
		*option = true
	}
	return orAdvise(err, "give pipe, always or omit-results, between commas")
}
