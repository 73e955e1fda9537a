package console

// tryWords are the texts of the form for a new task.
var tryWords = map[string]text{
	"PayloadEncoding": {"The payload is written as", "Los datos de entrada están escritos como"},
	"AsText":          {"text", "texto"},
	"AsBase64":        {"Base64", "Base64"},
	"ByDefault":       {"default", "por defecto"},
	"PriorityRange":   {"from 1 (urgent) to 5 (idle)", "de 1 (urgente) a 5 (ociosa)"},
	"MetadataLines":   {"one key=value on each line", "una clave=valor en cada línea"},
	"OtherOptions":    {"Other options", "Otras opciones"},
	"OptionsAsJSON":   {"the fields of EnqueueTask, as JSON", "los campos de EnqueueTask, en JSON"},
	"PayloadIsPiped": {
		"The payload of this task is the result of its dependency, so leave it empty.",
		"Los datos de entrada de esta tarea son el resultado de su dependencia: déjalos vacíos.",
	},
	"CopyIsWithheld": {
		"You may not see the payload of this task, so you can't copy it.",
		"No puedes ver los datos de entrada de esta tarea, así que no puedes copiarla.",
	},
	"CopyIsTooLarge": {
		"The payload has %s bytes, and this form takes %s. Enqueue the copy with an SDK or the command line.",
		"Los datos tienen %s bytes, y este formulario admite %s. Encola la copia con un SDK o la línea de órdenes.",
	},
}
