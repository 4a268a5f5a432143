import type { Schemas } from '../../api/client';
import { t } from '../../i18n/translate';
import { format } from '../../lib/format';

type Size = Schemas['TopicSize'] | undefined;

export const sizeText = (size: Size) =>
  size?.estimated ? format.estimatedBytes(size.bytes) : format.bytes(size?.bytes ?? null);

/** Says what the sizes on a page count, and explains those that are estimated or missing. */
export function SizeNote({ sizes }: { sizes: Size[] }) {
  return (
    sizes.length > 0 && (
      <small className="muted">
        {t(
          'Size counts one copy of the messages on the brokers’ disks, including hidden and waiting ones, without the archive.',
        )}{' '}
        {sizes.some((size) => size?.estimated) && t('≈ marks a size that a broker is still counting.')}{' '}
        {sizes.includes(undefined) &&
          t('A size is missing if a broker is unreachable, or is not a current Quorate broker.')}
      </small>
    )
  );
}
