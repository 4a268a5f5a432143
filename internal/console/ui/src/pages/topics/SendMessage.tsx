import { SendIcon } from 'lucide-react';
import { ApiError, change } from '../../api/client';
import { Action, ActionForm } from '../../components/Action';
import { Field, type Fields, Input } from '../../components/Form';
import { t } from '../../i18n/translate';

export function SendMessage({ topic, type }: { topic: string; type?: string }) {
  const send = async (field: Fields) => {
    const sent = await change(
      'post',
      '/topics/{topic}/messages',
      { topic },
      {
        body: field('body'),
        tag: field('tag').trim(),
        keys: field('keys').trim(),
        messageGroup: field('group'),
        liteTopic: type === 'LITE' ? field('lite').trim() : undefined,
        priority: type === 'PRIORITY' ? Number(field('priority')) : undefined,
        delaySeconds: Number(field('delay')),
        properties: parseProperties(field('properties')),
      },
    );
    return t('Sent message {0}.', sent.id);
  };
  return (
    <Action label="Send message" needs={['Pub', `Topic:${topic}`]} subject={topic} icon={SendIcon} look="primary">
      <ActionForm confirm="Send" run={send}>
        <Field label="Body">
          <textarea name="body" rows={5} required spellCheck={false} />
        </Field>
        {type === 'LITE' && <Input label="Lite topic" name="lite" maxLength={64} required />}
        {type === 'PRIORITY' && (
          <Input label="Priority" name="priority" type="number" min={0} defaultValue={0} required />
        )}
        <div className="fields">
          <Input label="Tag" name="tag" />
          <Input label="Keys" name="keys" placeholder={t('Separated by spaces')} />
        </div>
        <div className="fields">
          <Input label="Delay in seconds" name="delay" type="number" min={0} />
          <Input label="Message group (FIFO)" name="group" />
        </div>
        <Field label="Properties" hint="Write one name=value per line.">
          <textarea name="properties" rows={2} spellCheck={false} />
        </Field>
      </ActionForm>
    </Action>
  );
}

function parseProperties(text: string): Record<string, string> {
  const pairs = text
    .split('\n')
    .filter((line) => line.trim())
    .map((line) => {
      const at = line.indexOf('=');
      if (at < 1) throw new ApiError(400, `${line}: ${t('Write one name=value per line.')}`);
      return [line.slice(0, at).trim(), line.slice(at + 1).trim()] as const;
    });
  return Object.fromEntries(pairs);
}
