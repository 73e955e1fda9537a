from django.db import migrations

from . import InstallOutbox


class Migration(migrations.Migration):
    dependencies = [("reparto", "0006_quick_options")]
    operations = [InstallOutbox()]
