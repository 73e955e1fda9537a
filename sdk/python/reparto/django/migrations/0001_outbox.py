from django.db import migrations

from . import InstallOutbox


class Migration(migrations.Migration):
    operations = [InstallOutbox()]
