from django.db import migrations, models


class Migration(migrations.Migration):
    operations = tuple(
        migrations.CreateModel(
            name,
            [
                (
                    "id",
                    models.AutoField(auto_created=True, primary_key=True, serialize=False, verbose_name="ID"),
                )
            ],
        )
        for name in ("Order", "Review", "Invoice")
    )
