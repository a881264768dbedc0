package points;

import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.springframework.stereotype.Component;

/** Stands for a provider's SDK, and only logs the text. */
@Component
class SmsProvider {
    private static final Logger LOG = LoggerFactory.getLogger(SmsProvider.class);

    /** Returns the provider's reference. */
    String send(long userId, String text, String idempotencyKey) {
        LOG.info("text to user {}: {}", userId, text);
        return "sms-" + idempotencyKey;
    }
}
