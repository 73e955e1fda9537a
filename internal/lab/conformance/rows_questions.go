package conformance

import "reparto/internal/lab/conformance/script"

var questionRows = []Row{
	{
		"questions/answer-format",
		"A manual child whose answer is decoded as JSON has the metadata `answer-format: json`. No other child has.",
		may | announced, questionIsMarked,
	},
}

func questionIsMarked(x *scene) {
	r := x.savingWorker().newRun(
		script.Action{Do: "start", Name: "question", Manual: true, JSON: true},
		script.Action{Do: "start", Name: "bytes", Manual: true},
		script.Action{Do: "start", Name: "work", JSON: true})
	r.returns("id-question,id-bytes,id-work")
	var formats []string
	for _, c := range r.children {
		formats = append(formats, c.GetTask().GetMetadata()["answer-format"])
	}
	equal(x, "answer-format", formats, []string{"json", "", ""})
}
